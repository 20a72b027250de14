package simulation

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// request is a call of a command.
type request struct {
	from    *command
	method  string
	in, out proto.Message
}

// inTurn lets the simulation call f, and waits for it.
func (r *request) inTurn(f func()) {
	done := make(chan struct{})
	r.from.s.post(fmt.Sprint("command ", r.from.number, r.method, marshal(r.in)), func() {
		f()
		close(done)
	})
	select {
	case <-done:
	case <-r.from.s.ctx.Done():
	}
}

// polls reports whether the request reads the progress of a change that its command has stored.
func (r *request) polls() bool {
	switch in := r.in.(type) {
	case *pb.ObjectRef:
		reads := r.method == pb.Control_GetService_FullMethodName || r.method == pb.Control_GetNode_FullMethodName
		return reads && r.from.stored[in.GetRef()]
	case *pb.ListTasksRequest:
		return r.from.stored[in.GetService()]
	}
	return r.method == pb.Control_WaitService_FullMethodName
}

// Invoke makes a command its own connection. During an election, its polls fail, and its other requests wait.
func (c *command) Invoke(ctx context.Context, method string, in, out any, _ ...grpc.CallOption) (err error) {
	r := &request{c, method, in.(proto.Message), out.(proto.Message)}
	// Clients pause for a random time after a conflict, which must not change the run.
	const grid = 20 * time.Millisecond
	time.Sleep(time.Until(time.Now().Truncate(grid).Add(grid)))
	switch {
	case method == pb.Images_ResolveImage_FullMethodName:
		r.inTurn(func() { err = c.s.resolveImage(r) })
	case method == pb.Local_ListNetworks_FullMethodName: // the node has no networks of its own
	case r.polls():
		err = route{w: c.s.World, as: c.s.admin.as}.Invoke(ctx, method, in, out)
	default:
		err = c.s.admin.insist(ctx, fmt.Sprint(c.number, "-", time.Now().UnixNano()), method, in, out)
		if err == nil {
			r.inTurn(r.noteAnswer)
		}
	}
	return err
}

// NewStream refuses as for the read-only role, so that a deploy skips the managers' check.
func (c *command) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Error(codes.PermissionDenied, "the simulation has no streams")
}

func (r *request) noteAnswer() {
	r.from.s.observe()
	switch r.method {
	case pb.Control_CreateService_FullMethodName, pb.Control_UpdateService_FullMethodName,
		pb.Control_RollbackService_FullMethodName:
		r.from.submitted(r.out.(*pb.Service))
	case pb.Control_RemoveService_FullMethodName:
		r.from.stored[r.in.(*pb.ObjectRef).GetRef()] = true
	case pb.Control_UpdateNode_FullMethodName:
		r.from.stored[r.out.(*pb.Node).GetId()] = true
	}
}

func digestOfPush(number int) string { return fmt.Sprintf("sha256:%064x", number) }

const loginRefusal = "the registry denies access"

// refuseLogin answers as a daemon does. Once it has pulled the tag, it offers its copy with the refusal.
func (s *story) refuseLogin(r *request) error {
	r.from.loginRefused = true
	if len(s.programs.images) == 0 {
		return wire.Failed(model.CauseDenied, loginRefusal)
	}
	proto.Merge(r.out, &pb.ResolveImageResponse{
		Digest: digestOfPush(0), Warning: loginRefusal + ": the version on this node is used",
		RegistryError: loginRefusal, RegistryCause: string(model.CauseDenied),
	})
	return nil
}

// resolveImage plays the registry. The command has then asked for that digest.
func (s *story) resolveImage(r *request) error {
	r.from.hasResolved = true
	if s.programs.registryDown {
		return errRegistry
	}
	if s.loginRefused {
		return s.refuseLogin(r)
	}
	digest := digestOfPush(s.pushes)
	r.out.(*pb.ResolveImageResponse).Digest = digest
	r.out.(*pb.ResolveImageResponse).Volumes = &pb.VolumeNames{}
	for i := range r.from.goals {
		r.from.goals[i].digest = digest
	}
	return nil
}
