package rpcauth

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/stackscope"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

type holderKey struct{}

// Holder returns the caller if only its certificate for stacks lets it make this call. The method must then keep it
// within those stacks. Holder returns nil if the caller's role suffices.
func Holder(ctx context.Context) *stackscope.Holder {
	h, _ := ctx.Value(holderKey{}).(*stackscope.Holder)
	return h
}

// WithHolder returns a context from which Holder returns h.
func WithHolder(ctx context.Context, h stackscope.Holder) context.Context {
	return context.WithValue(ctx, holderKey{}, &h)
}

// CheckOwn refuses an object if the caller is a Holder, and the object is outside its stacks.
func CheckOwn(ctx context.Context, kind, name string) error {
	if h := Holder(ctx); h != nil {
		return Denied(h.CheckOwn(kind, name))
	}
	return nil
}

// Denied returns the error of a call for a refusal of package stackscope, or nil for nil.
func Denied(refusal error) error {
	if refusal == nil {
		return nil
	}
	return status.Error(codes.PermissionDenied, refusal.Error())
}

// isInScope reports whether a part of an answer is an object of some stacks.
func isInScope(m proto.Message, scope model.StackScope) bool {
	switch m := m.(type) {
	case *pb.Service:
		return scope.Owns(m.GetSpec().GetName())
	case *pb.Task:
		return m.GetService() != "" && scope.Owns(m.GetServiceName())
	case *pb.Sandbox:
		return m.GetServiceId() != "" && scope.Owns(m.GetService())
	case *pb.Secret:
		return m.GetKind() == pb.SecretKind_SECRET_KIND_CONFIG && scope.Owns(m.GetName())
	case *pb.PreparedExec: // its methods have checked the task
		return true
	}
	return false
}
