package ops

import (
	"context"
	"errors"
	"io"
	"path"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/util/parallel"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Check lets the managers try a sequence of operations, and changes nothing. It returns the reason why each would fail,
// or "". An operation gets a client that records its changes, and answers them with empty messages. Operations are
// recorded at the same time, and tried in their order.
//
// For the read-only role, which may not ask the managers, nothing is refused.
func (c Client) Check(ctx context.Context, operations []func(Client) error) ([]string, error) {
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	recorded, errs := parallel.Map(operations, func(do func(Client) error) (*recorder, error) {
		own, client := &recorder{conn: conn}, c
		client.Dial = func(context.Context) (grpc.ClientConnInterface, error) { return own, nil }
		return own, do(client)
	})
	r, reasons := &recorder{conn: conn}, make([]string, len(operations))
	var operationOf []int // by call
	for i, err := range errs {
		if status.Code(err) == codes.Unavailable {
			return nil, err
		} else if err != nil {
			reasons[i] = Message(err)
		}
		for _, call := range recorded[i].calls {
			r.calls, operationOf = append(r.calls, call), append(operationOf, i)
		}
	}
	// A stream stays with its manager, so this one is repeated here if that fails.
	answer, err := repeat(ctx, c, isUnanswered, func() (*pb.CheckChangesResponse, error) { return r.check(ctx) })
	if status.Code(err) == codes.PermissionDenied {
		return reasons, nil
	}
	hasRefusal := map[int]bool{}
	for _, refused := range answer.GetRefused() {
		i := operationOf[refused.GetIndex()]
		if !hasRefusal[i] { // the later calls of an operation may only fail because of this one
			reasons[i], hasRefusal[i] = refused.GetMessage(), true
		}
	}
	return reasons, err
}

// recorder is a connection that passes only reads on.
type recorder struct {
	conn  grpc.ClientConnInterface
	calls []*pb.CheckChangesRequest
}

func (r *recorder) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	if name := path.Base(method); strings.HasPrefix(name, "Get") || strings.HasPrefix(name, "List") || name == "Info" {
		return r.conn.Invoke(ctx, method, in, out, opts...)
	}
	req := &pb.CheckChangesRequest{}
	switch method {
	case pb.Control_CreateNetwork_FullMethodName:
		req.Call = &pb.CheckChangesRequest_CreateNetwork{CreateNetwork: in.(*pb.CreateNetworkRequest)}
	case pb.Control_UpdateNetwork_FullMethodName:
		req.Call = &pb.CheckChangesRequest_UpdateNetwork{UpdateNetwork: in.(*pb.UpdateNetworkRequest)}
	case pb.Control_PutSecret_FullMethodName:
		req.Call = &pb.CheckChangesRequest_PutSecret{PutSecret: in.(*pb.PutSecretRequest)}
	case pb.Control_CreateService_FullMethodName:
		req.Call = &pb.CheckChangesRequest_CreateService{CreateService: in.(*pb.CreateServiceRequest)}
	case pb.Control_UpdateService_FullMethodName:
		update := in.(*pb.UpdateServiceRequest)
		update.Version = 0 // it was read from the cluster, and an earlier call of the check may have changed the service
		req.Call = &pb.CheckChangesRequest_UpdateService{UpdateService: update}
	case pb.Control_TakePorts_FullMethodName:
		req.Call = &pb.CheckChangesRequest_TakePorts{TakePorts: in.(*pb.TakePortsRequest)}
	case pb.Control_SetServiceLogin_FullMethodName:
		req.Call = &pb.CheckChangesRequest_SetServiceLogin{SetServiceLogin: in.(*pb.SetServiceLoginRequest)}
	case pb.Control_RemoveService_FullMethodName:
		req.Call = &pb.CheckChangesRequest_RemoveService{RemoveService: in.(*pb.ObjectRef)}
	default:
		return cannotCheck(method)
	}
	r.calls = append(r.calls, req)
	return nil
}

func (r *recorder) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return nil, cannotCheck(method)
}

func cannotCheck(method string) error {
	return status.Errorf(codes.Internal, "a call of %s cannot be checked", method)
}

// check sends the recorded calls to the managers.
func (r *recorder) check(ctx context.Context) (*pb.CheckChangesResponse, error) {
	if len(r.calls) == 0 {
		return nil, nil
	}
	stream, err := pb.NewControlClient(r.conn).CheckChanges(ctx)
	if err != nil {
		return nil, err
	}
	for _, req := range r.calls {
		if err := stream.Send(req); errors.Is(err, io.EOF) {
			break // CloseAndRecv returns the reason
		} else if err != nil {
			return nil, err
		}
	}
	return stream.CloseAndRecv()
}
