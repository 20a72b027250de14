package simulation

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
)

// This file puts the clients and servers of gRPC on simulated connections.

// route is a client's connection to an address, which implements grpc.ClientConnInterface.
type route struct {
	w    *World
	from *daemon // nil for the user
	addr string  // empty for any manager
	// as is the caller, if it has no identity of a node.
	as ca.Peer
}

// dialOptions divert all calls of a real ClientConn to a route, so that it never dials.
func (d *daemon) dialOptions() []grpc.DialOption {
	to := func(conn *grpc.ClientConn) route {
		return route{w: d.w, from: d, addr: conn.Target()[len(passthrough):]}
	}
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, in, out any, conn *grpc.ClientConn,
			_ grpc.UnaryInvoker, _ ...grpc.CallOption,
		) error {
			return to(conn).Invoke(ctx, method, in, out)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, _ *grpc.StreamDesc, conn *grpc.ClientConn, method string,
			_ grpc.Streamer, _ ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			return to(conn).NewStream(ctx, nil, method)
		}),
	}
}

const passthrough = "passthrough:///"

func (r route) Invoke(ctx context.Context, method string, in, out any, _ ...grpc.CallOption) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := r.open(ctx, method, marshal(in))
	if err := s.SendMsg(in); err != nil && err != io.EOF {
		return err
	}
	return s.RecvMsg(out)
}

func (r route) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return r.open(ctx, method, nil), nil
}

func marshal(m any) []byte {
	return must(proto.MarshalOptions{Deterministic: true}.Marshal(m.(proto.Message)))
}

// open begins a call. The encoded request orders the calls that begin at the same moment.
func (r route) open(ctx context.Context, method string, request []byte) *stream {
	c := &connection{w: r.w, client: newEnd(), server: newEnd()}
	from := "user"
	if r.from != nil {
		from = r.from.name
		c.client.n, c.client.daemon = r.from.node, r.from
	}
	source := fmt.Sprint(from, r.addr, method, time.Now().UnixNano(), onlyForOrder, string(request))
	header, _ := metadata.FromOutgoingContext(ctx)
	r.w.post(source, func() { r.connect(c, method, header, source) })
	context.AfterFunc(ctx, func() {
		r.w.post(source+"ends", func() { c.hangUp(c.client, context.Canceled) })
	})
	return &stream{ctx: ctx, c: c, own: c.client, source: source}
}

func (r route) connect(c *connection, method string, header metadata.MD, source string) {
	c.server.n = r.w.byAddr[r.addr]
	if r.addr == "" {
		c.server.n = r.w.someManager()
	}
	callerHasEnded := r.from != nil && r.from.hasEnded()
	if c.server.n == nil || callerHasEnded {
		c.client.close(errRefused)
		return
	}
	caller := r.as
	if r.from != nil {
		id := r.from.identity
		caller.Subject = ca.Subject{Cluster: id.ClusterID(), Node: id.NodeID(), Kind: ca.KindOf(id.Role())}
		caller.Issued = id.Issued()
	}
	r.w.track(c)
	c.send(c.client, func() {
		m := c.server.n.manager()
		if !m.isServing() {
			c.hangUp(c.server, errRefused)
			return
		}
		ctx := peer.NewContext(metadata.NewIncomingContext(m.serving, header), &peer.Peer{AuthInfo: ca.AuthInfo{Peer: caller}})
		c.server.daemon = m.daemon
		ctx, c.server.cancel = context.WithCancel(ctx)
		go m.handle(method, &stream{ctx: ctx, c: c, own: c.server, source: "server of " + source})
	})
}

// RegisterService implements grpc.ServiceRegistrar.
func (m *managerHost) RegisterService(desc *grpc.ServiceDesc, impl any) {
	for _, method := range desc.Methods {
		m.handlers["/"+desc.ServiceName+"/"+method.MethodName] = func(s *stream) error {
			answer, err := method.Handler(impl, s.ctx, s.RecvMsg, m.interceptUnary)
			if err != nil {
				return err
			}
			return s.SendMsg(answer)
		}
	}
	for _, method := range desc.Streams {
		info, handle := &grpc.StreamServerInfo{FullMethod: "/" + desc.ServiceName + "/" + method.StreamName}, method.Handler
		for _, guard := range slices.Backward(m.api.Stream) {
			next := handle
			handle = func(impl any, s grpc.ServerStream) error { return guard(impl, s, info, next) }
		}
		m.handlers[info.FullMethod] = func(s *stream) error { return handle(impl, s) }
	}
}

func (m *managerHost) interceptUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	for _, intercept := range slices.Backward(append(slices.Clip(m.api.Unary), m.ServeOnce)) {
		next := handle
		handle = func(ctx context.Context, req any) (any, error) { return intercept(ctx, req, info, next) }
	}
	return handle(ctx, req)
}

func (m *managerHost) handle(method string, s *stream) {
	err := status.Error(codes.Unimplemented, "a manager has no method "+method)
	if handle := m.handlers[method]; handle != nil {
		err = handle(s)
	}
	if _, isStatus := status.FromError(err); !isStatus {
		err = status.FromContextError(err).Err()
	}
	if m.serving.Err() != nil {
		err = errReset
	}
	m.w.post(s.source, func() { s.c.hangUp(s.own, err) })
}

// stream gives the product's goroutines access to one end of a connection.
// It implements grpc.ClientStream and grpc.ServerStream, without headers.
type stream struct {
	ctx    context.Context
	c      *connection
	own    *end
	source string
}

func (s *stream) Context() context.Context { return s.ctx }

func (s *stream) SendMsg(m any) error { return s.send(marshal(m), nil) }

func (s *stream) CloseSend() error {
	_ = s.send(nil, io.EOF) // gRPC reports no error either
	return nil
}

func (s *stream) send(message []byte, last error) error {
	serverHasEnded := s.own == s.c.client && s.own.hasEnded()
	if s.ctx.Err() != nil || serverHasEnded {
		return io.EOF
	}
	to := s.c.other(s.own)
	s.c.w.post(s.source, func() { s.c.send(s.own, func() { to.put(message, last) }) })
	return nil
}

func (s *stream) RecvMsg(m any) error {
	message, err := s.own.receive(s.ctx)
	if err != nil {
		return err
	}
	return proto.Unmarshal(message, m.(proto.Message))
}

func (*stream) Header() (metadata.MD, error) { return nil, nil }
func (*stream) Trailer() metadata.MD         { return nil }
func (*stream) SetHeader(metadata.MD) error  { return nil }
func (*stream) SendHeader(metadata.MD) error { return nil }
func (*stream) SetTrailer(metadata.MD)       {}
