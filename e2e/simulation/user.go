package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// An attempt lasts longer than the longest wait of a handler.
	attemptTimeout, attemptPause = time.Minute, 500 * time.Millisecond
	// answerWithin is longer than any fault.
	answerWithin = 5 * time.Minute
)

// user is a connection to the managers for the simulation itself. The world runs while a call waits.
type user struct {
	w     *World
	as    ca.Peer
	first string // the address of the manager for the first attempt; empty for any
}

// through returns a connection that prefers a manager. That may be nil.
func (u user) through(n *node) user {
	if n != nil {
		u.first = n.apiAddr()
	}
	return u
}

func (w *World) requestID() string {
	w.requests++
	return fmt.Sprint(w.requests)
}

// await runs the world until a goroutine has ended.
func (w *World) await(what string, f func()) {
	var done atomic.Bool
	go func() {
		f()
		done.Store(true)
		w.post("user", func() {}) // it may have ended by a timer
	}()
	w.isAwaiting = true
	if !w.runUntil(answerWithin, done.Load) {
		w.abort("%s gets no answer", what)
	}
	w.isAwaiting = false
}

func (u user) Invoke(ctx context.Context, method string, in, out any, _ ...grpc.CallOption) (err error) {
	id := u.w.requestID()
	u.w.await(method, func() { err = u.insist(ctx, id, method, in, out) })
	if err != nil {
		u.w.note("  it is refused: %s", status.Convert(err).Message())
	}
	if code := status.Code(err); code == codes.Internal || code == codes.Unknown {
		u.w.fail("%s fails: %v", method, err)
	}
	return err
}

// insist sends a request to one manager after the other, until one has made or refused the change.
func (u user) insist(ctx context.Context, id, method string, in, out any) error {
	ctx = metadata.AppendToOutgoingContext(ctx, "swarmnet-request-id", id)
	for addr := u.first; ; addr = "" {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := route{w: u.w, addr: addr, as: u.as}.Invoke(attempt, method, in, out)
		cancel()
		if !isUnanswered(err) || !wake.Sleep(ctx, attemptPause) {
			return err
		}
	}
}

func isUnanswered(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded || strings.Contains(fmt.Sprint(err), "disk is full")
}

// NewStream returns a stream that only goroutines can receive from: see drain.
func (u user) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return route{w: u.w, as: u.as}.NewStream(ctx, nil, method)
}

// drain makes a call with a stream of answers, and reads it for a few seconds at most.
func drain[Request, Answer any](w *World, req *Request,
	call func(context.Context, *Request, ...grpc.CallOption) (grpc.ServerStreamingClient[Answer], error),
) (err error) {
	w.await(fmt.Sprintf("%T", req), func() {
		ctx, cancel := context.WithTimeout(w.ctx, 3*time.Second)
		defer cancel()
		var answers grpc.ServerStreamingClient[Answer]
		for answers, err = call(ctx, req); err == nil; {
			_, err = answers.Recv()
		}
	})
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// propose commits commands without the API, and reports whether the state has accepted the first.
func (w *World) propose(cmds ...state.Command) bool {
	ctx := repeats.Begin(w.ctx, w.requestID(), "user", "", &emptypb.Empty{})
	for end := w.now + answerWithin; w.now < end; w.run(attemptPause) {
		n := w.someManager()
		if n == nil {
			continue
		}
		m := n.manager()
		var results []state.Result
		var err error
		w.await("a proposal", func() { results, err = m.Propose(ctx, "user", cmds...) })
		if err == nil {
			return results[0].Err == nil
		}
		w.isAwaiting = true // it may yet be committed
	}
	w.abort("%T is not committed", cmds[0])
	return false
}

func (w *World) createService(spec model.ServiceSpec) (*pb.Service, error) {
	return w.api.CreateService(w.ctx, &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(spec)})
}

func updateOf(v model.Service) *pb.UpdateServiceRequest {
	return &pb.UpdateServiceRequest{Ref: string(v.ID), Spec: wire.ServiceSpecToProto(v.Spec), OpensPorts: true}
}

func (w *World) updateService(v model.Service) (*pb.Service, error) {
	return w.api.UpdateService(w.ctx, updateOf(v))
}

// changeNode changes the spec of a node, unless the managers refuse that.
func (w *World) changeNode(n *node, change func(*model.NodeSpec)) {
	spec := n.inState().Spec
	change(&spec)
	_, _ = w.api.UpdateNode(w.ctx, &pb.UpdateNodeRequest{Ref: string(n.id), Spec: wire.NodeSpecToProto(spec)})
}

func ref[ID ~string](id ID) *pb.ObjectRef { return &pb.ObjectRef{Ref: string(id)} }
