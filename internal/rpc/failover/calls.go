package failover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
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

var apiRules = sync.OnceValue(rpcauth.API)

// Options returns the options of a connection that passes its calls to the managers. They must come last.
func (m *Managers) Options() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(m.call), grpc.WithChainStreamInterceptor(m.openStream)}
}

// call is a grpc.UnaryClientInterceptor. It repeats a call that a manager could not serve. A call that may write has a
// request id, by which the managers make its change only once.
func (m *Managers) call(ctx context.Context, method string, req, reply any, _ *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	needed := canRead
	if mayWrite := apiRules()[method].Role != model.AdminReadOnly; mayWrite {
		needed = canWrite
		ctx = wire.WithRequestID(ctx)
	}
	isSafeAt := func(c choice) bool { return needed == canRead || m.isIdempotent(method) || m.recognisesRepeats(c.conn) }
	paged, _ := req.(interface{ GetPageToken() string })
	isLaterPage := paged != nil && paged.GetPageToken() != ""
	chosen, serving := m.pick(ctx, needed)
	wasSent := false
	for attempt := 1; ; attempt++ {
		isSafe := isSafeAt(chosen)
		callCtx, done := ctx, func() {}
		if isSafe && attempt < maxAttempts && !isLaterPage {
			callCtx, done = m.whileServing(ctx, chosen)
		}
		var receiver peer.Peer // stays empty if there was no connection
		err := invoke(callCtx, method, req, reply, chosen.conn, append(slices.Clip(opts), grpc.Peer(&receiver))...)
		err = explainEnd(callCtx, err)
		done()
		wasSent = wasSent || receiver.Addr != nil
		inKnownOutage := !serving && chosen.left.Err() == nil
		if status.Code(err) != codes.Unavailable || attempt == maxAttempts || inKnownOutage {
			return err
		}
		failed := chosen.conn
		chosen, serving = m.recheck(ctx, needed)
		mayApplyTwice := wasSent && !(isSafe && isSafeAt(chosen))
		hasNoOther := !serving && chosen.conn == failed
		if mayApplyTwice || hasNoOther {
			return err
		}
	}
}

// openStream is a grpc.StreamClientInterceptor. If the chosen manager has just failed, it opens the stream at another.
func (m *Managers) openStream(ctx context.Context, desc *grpc.StreamDesc, _ *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	openAt := func(chosen choice) (grpc.ClientStream, error) {
		return m.openStreamAt(ctx, desc, chosen, method, open, opts)
	}
	chosen, serving := m.pick(ctx, canRead)
	stream, err := openAt(chosen)
	if status.Code(err) != codes.Unavailable || !serving {
		return stream, err
	}
	chosen, _ = m.recheck(ctx, canRead)
	return openAt(chosen)
}

// openStreamAt opens a stream. Only a stream of events ends when its manager no longer serves, because only that can be
// resumed. A console or an upload may well outlast the manager's quorum.
func (m *Managers) openStreamAt(ctx context.Context, desc *grpc.StreamDesc, chosen choice, method string,
	open grpc.Streamer, opts []grpc.CallOption) (grpc.ClientStream, error) {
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
