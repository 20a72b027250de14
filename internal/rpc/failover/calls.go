package failover

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// checkInterval is the time between two health checks while a call waits.
	checkInterval = 500 * time.Millisecond
	// maxAttempts includes a last attempt that is never given up, because a large answer on a slow line delays the
	// health checks, too.
	maxAttempts = 3
)

// errLeft ends a call to a manager that no longer serves.
var errLeft = status.Error(codes.Unavailable, "the manager no longer serves: try again, to reach another one")

// Creates reports whether a method creates an object that a request id identifies.
func Creates(method string) bool {
	return strings.HasPrefix(method, "/"+pb.Control_ServiceDesc.ServiceName+"/Create")
}

// Repeatable reports whether a method only reads, or has a request id.
func Repeatable(method string) bool {
	name := path.Base(method)
	reads := slices.ContainsFunc([]string{"Get", "List", "Find", "Check", "Locate", "Wait"}, func(verb string) bool {
		return strings.HasPrefix(name, verb)
	})
	rotates := method == pb.Control_GetJoinToken_FullMethodName
	return Creates(method) || (reads && !rotates)
}

// Options returns the options of a connection that passes its calls to the managers. They must come last.
func (m *Managers) Options() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(m.call), grpc.WithChainStreamInterceptor(m.openStream)}
}

// call is a grpc.UnaryClientInterceptor. It repeats a call only if that is safe.
func (m *Managers) call(ctx context.Context, method string, req, reply any, _ *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if !Repeatable(method) {
		chosen, _ := m.pick(ctx, canWrite)
		return invoke(ctx, method, req, reply, chosen.conn, opts...)
	}
	needed := canRead
	if Creates(method) {
		needed = canWrite
	}
	paged, _ := req.(interface{ GetPageToken() string })
	isLaterPage := paged != nil && paged.GetPageToken() != ""

	chosen, serving := m.pick(ctx, needed)
	for attempt := 1; ; attempt++ {
		callCtx, done := ctx, func() {}
		if attempt < maxAttempts && !isLaterPage {
			callCtx, done = m.whileServing(ctx, chosen)
		}
		err := invoke(callCtx, method, req, reply, chosen.conn, opts...)
		err = explainEnd(callCtx, err)
		done()
		inKnownOutage := !serving && chosen.left.Err() == nil
		if status.Code(err) != codes.Unavailable || attempt == maxAttempts || inKnownOutage {
			return err
		}
		failed := chosen.conn
		chosen, serving = m.recheck(ctx, needed)
		if !serving && chosen.conn == failed {
			return err
		}
	}
}

// openStream is a grpc.StreamClientInterceptor. Only a stream of events ends when its manager no longer serves, because
// only that can be resumed. A console or an upload may well outlast the manager's quorum.
func (m *Managers) openStream(ctx context.Context, desc *grpc.StreamDesc, _ *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	chosen, _ := m.pick(ctx, canRead)
	if method != pb.Control_Events_FullMethodName {
		return open(ctx, desc, chosen.conn, method, opts...)
	}
	ctx, done := m.whileServing(ctx, chosen)
	stream, err := open(ctx, desc, chosen.conn, method, opts...)
	if err != nil {
		defer done()
		return nil, explainEnd(ctx, err)
	}
	return eventStream{stream, ctx, done}, nil
}

type eventStream struct {
	grpc.ClientStream
	ctx  context.Context
	done func()
}

func (s eventStream) RecvMsg(m any) error {
	err := explainEnd(s.ctx, s.ClientStream.RecvMsg(m))
	if err != nil {
		s.done()
	}
	return err
}

// whileServing returns a context that ends when another manager is chosen. Until done is called, it checks this one.
func (m *Managers) whileServing(ctx context.Context, chosen choice) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(chosen.left, func() { cancel(errLeft) })
	context.AfterFunc(ctx, func() { stop() })
	go func() {
		for wake.Sleep(ctx, checkInterval) {
			m.recheck(ctx, canRead)
		}
	}()
	return ctx, func() { cancel(nil) }
}

// explainEnd returns errLeft for a call that whileServing has ended, and otherwise err.
func explainEnd(ctx context.Context, err error) error {
	if status.Code(err) == codes.Canceled && errors.Is(context.Cause(ctx), errLeft) {
		return errLeft
	}
	return err
}
