package rpcauth

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Call describes a call for the audit log: a unary one after its end, a stream at its first request.
type Call struct {
	Peer    ca.Peer
	Scope   *model.StackScope // of its certificate, or nil
	Method  string            // such as Control/GetNode
	Request any               // nil if a stream was refused
	Stream  bool
	Err     error
}

// Refused reports whether the caller had no permission.
func (c Call) Refused() bool {
	code := status.Code(c.Err)
	return code == codes.Unauthenticated || code == codes.PermissionDenied
}

// audit reports refusals, connections to nodes, and those calls of admins that the role read-only does not allow.
func (g Guard) audit(ctx context.Context, method string, c Call) {
	if g.Audit == nil {
		return
	}
	if p, err := ca.PeerFromContext(ctx); err == nil {
		c.Peer = p
	}
	notable := g.Rules[method].Role > model.AdminReadOnly || method == pb.Relay_Connect_FullMethodName
	if c.Refused() || c.Peer.Kind == ca.KindAdmin && notable {
		if remoteAdmin(c.Peer) {
			rights, _ := g.rightsOf(ctx, c.Peer) // a certificate that has ended has none
			c.Scope = rights.Scope
		}
		c.Method = shortName(method)
		g.Audit(c)
	}
}

// Admit authorises an admin's request that does not come by gRPC, and that needs the rights for a method. The context
// that it returns ends with the certificate.
func (g Guard) Admit(ctx context.Context, p ca.Peer, method string) (context.Context, context.CancelFunc, error) {
	_, err := g.authorise(ctx, p, method)
	g.audit(ctx, method, Call{Peer: p, Stream: true, Err: err})
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := g.whileValid(ctx, p)
	return ctx, cancel, nil
}

// Options returns the options for a gRPC server that authorises each call.
func (g Guard) Options() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(g.Unary), grpc.ChainStreamInterceptor(g.Stream)}
}

// Unary is an interceptor that authorises unary calls.
func (g Guard) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	answer, err := g.unary(ctx, req, info.FullMethod, next)
	g.audit(ctx, info.FullMethod, Call{Request: req, Err: err})
	return answer, err
}

func (g Guard) unary(ctx context.Context, req any, method string, next grpc.UnaryHandler) (any, error) {
	ctx, err := g.Authorise(ctx, method)
	if err != nil {
		return nil, err
	}
	answer, err := next(ctx, req)
	if err == nil && method == pb.Access_RevokeAdminCerts_FullMethodName {
		return answer, nil // admins may revoke their own certificate
	}
	if p := Peer(ctx); limited(p) {
		if err := g.release(ctx, p, method, answer); err != nil {
			return nil, err
		}
	}
	return answer, err
}

// Stream is an interceptor that authorises streaming calls. An admin's stream ends with the certificate.
func (g Guard) Stream(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	ctx, err := g.Authorise(s.Context(), info.FullMethod)
	if err != nil {
		g.audit(s.Context(), info.FullMethod, Call{Stream: true, Err: err})
		return err
	}
	p := Peer(ctx)
	if remoteAdmin(p) && g.Admins != nil {
		var cancel context.CancelFunc
		ctx, cancel = g.whileValid(ctx, p)
		defer cancel()
	}
	err = next(srv, &stream{ServerStream: s, ctx: ctx, guard: g, peer: p, method: info.FullMethod})
	if cause := context.Cause(ctx); status.Code(cause) == codes.Unauthenticated {
		return cause
	}
	if status.Code(err) == codes.PermissionDenied { // by the method, after the record of its start
		g.audit(ctx, info.FullMethod, Call{Stream: true, Err: err})
	}
	return err
}

type stream struct {
	grpc.ServerStream
	ctx    context.Context
	guard  Guard
	peer   ca.Peer
	method string
	first  sync.Once
}

func (s *stream) Context() context.Context { return s.ctx }

func (s *stream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	s.first.Do(func() { s.guard.audit(s.ctx, s.method, Call{Request: m, Stream: true, Err: err}) })
	return err
}

func (s *stream) SendMsg(m any) error {
	if limited(s.peer) {
		if err := s.guard.release(s.ctx, s.peer, s.method, m); err != nil {
			return err
		}
	}
	return s.ServerStream.SendMsg(m)
}
