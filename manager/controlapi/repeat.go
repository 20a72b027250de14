package controlapi

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// ServeOnce is a grpc.UnaryServerInterceptor for all services of a manager. A call with a request id changes the state
// at most once, and each repeat of it succeeds if that change was made.
//
// The handler also runs for a repeat, because it may have to wait for the effects. But it then sees the state after the
// change, and may refuse: the service to remove is gone, or has nothing to roll back to.
func (s *Server) ServeOnce(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	id := wire.RequestID(ctx)
	if id == "" {
		return handle(ctx, req)
	}
	ctx = repeats.Begin(ctx, id, actor(ctx), info.FullMethod, req.(proto.Message))
	answer, err := handle(ctx, req)
	v := s.b.View()
	stored, isRepeat := repeats.Stored(ctx, v)
	if !isRepeat || isUnfinished(err) {
		return answer, err
	}
	if err != nil {
		answer, err = s.answerFromState(ctx, info.FullMethod, req)
	}
	if svc, isService := answer.(*pb.Service); isService && err == nil {
		err = checkNotReplaced(v, model.ServiceID(svc.GetId()), stored)
	}
	return answer, err
}

// isUnfinished reports whether a handler has failed without refusing its request.
func isUnfinished(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled
}

// answerFromState returns the current object for a method that answers with one, and otherwise an empty answer.
func (s *Server) answerFromState(ctx context.Context, method string, req any) (any, error) {
	answer, err := emptyAnswer(method)
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	ref := &pb.ObjectRef{Ref: subjectOf(req)}
	switch answer.(type) {
	case *pb.Cluster:
		return s.GetCluster(ctx, &pb.GetClusterRequest{})
	case *pb.Node:
		return s.GetNode(ctx, ref)
	case *pb.Network:
		return s.GetNetwork(ctx, ref)
	case *pb.Service:
		return s.GetService(ctx, ref)
	case *pb.FloatingAddress:
		return s.GetFloatingAddress(ctx, ref)
	}
	return answer, nil
}

func emptyAnswer(method string) (proto.Message, error) {
	name := protoreflect.FullName(strings.ReplaceAll(method[1:], "/", "."))
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil {
		return nil, err
	}
	output, err := protoregistry.GlobalTypes.FindMessageByName(d.(protoreflect.MethodDescriptor).Output().FullName())
	if err != nil {
		return nil, err
	}
	return output.New().Interface(), nil
}

// subjectOf returns the name or id of the object that a request creates or changes.
func subjectOf(req any) string {
	switch r := req.(type) {
	case interface{ GetRef() string }:
		return r.GetRef()
	case interface{ GetService() string }:
		return r.GetService()
	case *pb.CreateServiceRequest:
		return r.GetSpec().GetName()
	case *pb.CreateNetworkRequest:
		return r.GetSpec().GetName()
	case *pb.CreateFloatingAddressRequest:
		return r.GetSpec().GetName()
	}
	return ""
}

// checkNotReplaced returns an error if a service has got another spec since a change. Its client would otherwise wait
// for that spec, and take a finished rollback for the success of its own release.
func checkNotReplaced(v *state.State, id model.ServiceID, change state.Result) error {
	svc, _ := v.Service(id)
	if svc.SpecUpdated <= change.Revision {
		return nil
	}
	return status.Errorf(codes.Aborted, "the change of service %s was stored, but a rollback or another client has "+
		"replaced it since: see `swarmnet service ps %[1]s`", svc.Spec.Name)
}
