// Package controlapi implements the admin API of the managers. It resolves references in requests, proposes commands,
// and reads the state.
//
// The state validates commands. If it rejects one, the reason becomes the error of the call. Reads are linearizable:
// they wait until this manager's state contains every acknowledged write. old.go describes the exception.
package controlapi

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Backend is the manager for its API. Its errors carry gRPC codes.
type Backend interface {
	View() *state.State
	Propose(ctx context.Context, actor string, cmds ...state.Command) ([]state.Result, error)
	Linearize(ctx context.Context) error
	// Leaderless returns for how long this manager has known no leader. AsOf returns the time up to which View is
	// complete.
	Leaderless() time.Duration
	AsOf() time.Time
	// Raft returns this manager's view of the group.
	Raft() raftnode.Status
	// Changes returns the events after a revision, the revision of the last one, and a channel that is closed when
	// there are more. It returns OUT_OF_RANGE if the events are no longer retained.
	Changes(since uint64) (changes []state.Event, upTo uint64, more <-chan struct{}, err error)
	// Changed returns a channel that is closed when View becomes newer than at the time of the call.
	Changed() <-chan struct{}
	// DiffNode sends the request to a node directly if this manager holds the node's session, and otherwise through the
	// manager that does.
	DiffNode(ctx context.Context, n model.Node) (*pb.NodeDiff, error)
	// NodeLogs returns a function that requests output of a task from its node, in the same way as DiffNode. done closes
	// the connections to other managers.
	NodeLogs() (ask LogsFunc, done func())
	// Retained returns the oldest revision for which Changes still has all events.
	Retained() uint64
}

// Server implements the Control service.
type Server struct {
	pb.UnimplementedControlServer
	// TrustedUnderlay allows unencrypted networks between nodes with public addresses. Set it before the first call.
	TrustedUnderlay bool

	b      Backend
	kept   keptStates
	budget budget
	// waiting counts the calls of WaitService.
	waiting atomic.Int64
	// writing is held for reading by each write that has a reservation of the budget.
	writing sync.RWMutex
	// placing is held by the creation of a service with companions, because each must see the node of the one before.
	placing sync.Mutex
	recent  volumeplacement.Recent
	// onlyChecks is set for the Server of CheckChanges, whose answers nobody reads. Their warnings would be most of
	// its work, because they compare a service with all others.
	onlyChecks bool
}

func New(b Backend) *Server { return &Server{b: b} }

// write proposes a command and returns the resulting state. Further small commands share its log entry, and their
// results are dropped.
func (s *Server) write(ctx context.Context, cmd state.Command, further ...state.Command,
) (*state.State, state.Result, error) {
	cmds := append([]state.Command{cmd}, further...)
	tried, err := s.checkScope(ctx, cmds)
	if err != nil {
		return nil, state.Result{}, err
	}
	if err := checkNamesAreFree(s.b.View(), cmd); err != nil {
		return nil, state.Result{}, err
	}
	done, err := s.reserve(cmd, tried)
	if err != nil {
		return nil, state.Result{}, err
	}
	defer done()
	results, err := s.b.Propose(ctx, actor(ctx), cmds...)
	if err != nil {
		return nil, state.Result{}, err
	}
	return s.b.View(), results[0], Rejection(results[0])
}

// writeAll proposes commands that need no budget, and returns the first rejection. They share a log entry, so that a
// repeat of the request finds all of them or none.
func (s *Server) writeAll(ctx context.Context, cmds []state.Command) error {
	if len(cmds) == 0 {
		return nil
	}
	if _, err := s.checkScope(ctx, cmds); err != nil {
		return err
	}
	results, err := s.b.Propose(ctx, actor(ctx), cmds...)
	for _, r := range results {
		err = cmp.Or(err, Rejection(r))
	}
	return err
}

// reserve reserves the budget for a command. A concurrent write counts twice between its application and its end, so a
// refusal is only final if no other write is under way.
func (s *Server) reserve(cmd state.Command, tried triedCommand) (done func(), err error) {
	for _, lock := range []sync.Locker{s.writing.RLocker(), &s.writing} {
		lock.Lock()
		var release func()
		if release, err = s.budget.reserve(s.b.View, cmd, tried); err == nil {
			return func() {
				release()
				lock.Unlock()
			}, nil
		}
		lock.Unlock()
	}
	return nil, err
}

// edit is a command that is computed from the current state of an object.
type edit struct {
	cmd     state.Command
	updated uint64 // the object's Meta.Updated
}

// update proposes the command that next makes from v, or from the newest state if v is nil. If the command is refused
// because the object has changed meanwhile, it tries again with the newest state, unless the caller has set the version
// that the change is based on.
func (s *Server) update(ctx context.Context, v *state.State, version uint64, next func(*state.State) (edit, error)) (*state.State, error) {
	var refusal error
	for updated := uint64(0); ; {
		if v == nil {
			var err error
			if v, err = s.read(ctx); err != nil {
				return nil, err
			}
		}
		e, err := next(v)
		if err != nil {
			return nil, err
		}
		if refusal != nil && e.updated == updated {
			return nil, refusal
		}
		after, _, err := s.write(ctx, e.cmd)
		if code := status.Code(err); code != codes.NotFound && (code != codes.FailedPrecondition || version != 0) {
			return after, err
		}
		refusal, updated, v = err, e.updated, nil
	}
}

// basis returns the version for an update. An update that replaces the whole spec does not depend on the current one.
func basis(version, updated uint64, next, asked proto.Message) uint64 {
	if version == 0 && !proto.Equal(next, asked) {
		return updated
	}
	return version
}

// actor returns the caller's name for events.
func actor(ctx context.Context) string {
	if p := rpcauth.Peer(ctx); p.Kind != ca.KindNone {
		return p.Actor()
	}
	p, err := ca.PeerFromContext(ctx)
	if err != nil {
		return "unknown"
	}
	return p.Actor()
}

// Rejection returns the error for a command that the state has rejected, or nil if it was accepted.
func Rejection(r state.Result) error { return rejected(r.Err) }

func rejected(r *state.Rejection) error {
	if r == nil {
		return nil
	}
	code := codes.Internal
	switch r.Code {
	case state.InvalidArgument:
		code = codes.InvalidArgument
	case state.NotFound:
		code = codes.NotFound
	case state.AlreadyExists:
		code = codes.AlreadyExists
	case state.FailedPrecondition:
		code = codes.FailedPrecondition
	}
	return r.Info.Status(code, withAdvice(r))
}

func malformed(err error) error { return wire.Malformed(err) }

// found converts the results of the state's Find methods to a value and an error.
func found[T any](v T, r *state.Rejection) (T, error) {
	return v, rejected(r)
}

// lookUp reads the state, and finds an object in it with findOwn.
func lookUp[T any](ctx context.Context, s *Server, find func(*state.State, string) (T, *state.Rejection), ref string,
) (v *state.State, object T, err error) {
	v, err = s.read(ctx)
	if err == nil {
		object, err = findOwn(ctx, v, find, ref)
	}
	return v, object, err
}
