// Package dispatcher connects the managers with the agents. It sends each node its tasks and the state that it needs,
// and receives the node's reports.
//
// The function [Assignments] derives a node's set from the state alone. A session first sends the whole set, and then
// only differences. These go out in rounds: all sessions of a manager move to the same new state together. The cache
// [Steps] computes the delta between two states once, and the [Feed] of each session picks what its node needs.
//
// Every manager serves sessions, and the state records the manager that holds each node's session.
package dispatcher

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Backend is the replicated state for the dispatcher.
type Backend interface {
	// View returns the newest state of this manager.
	View() *state.State
	// Changed returns a channel that is closed when View becomes newer than at the time of the call.
	Changed() <-chan struct{}
	// Propose waits until this manager has applied the commands, and returns one result for each. If it returns an
	// error, the results belong to the first commands of the list, which are certainly committed.
	Propose(ctx context.Context, actor string, cmds ...state.Command) ([]state.Result, error)
	// ProposeReports is Propose for commands that are refused if their session is superseded.
	ProposeReports(ctx context.Context, actor string, session state.Session, cmds ...state.Command) ([]state.Result, error)
	// Linearize waits until View contains every change that any manager had acknowledged before the call.
	Linearize(ctx context.Context) error
}

// Config configures a Server.
type Config struct {
	Self    model.NodeID // the manager that holds the sessions
	Backend Backend
	Host    Host // the manager's clock and health; nil means the local clock, and always healthy
	Logger  *slog.Logger
	// Coalesce is the minimum time for collecting changes before the difference is sent; default 20 ms.
	Coalesce time.Duration
}

// Server implements the Dispatcher service.
type Server struct {
	pb.UnimplementedDispatcherServer
	cfg Config

	mu           sync.Mutex
	sessions     map[model.NodeID]*session
	cloneClaims  map[model.NodeID]cloneClaim // second machines that ask for a node's session: see clone.go
	sessionEnded chan struct{}               // tells Run to close the sessions that have ended
	acks         *ackBatcher
	rounds       *rounds
}

const (
	helloTimeout        = 10 * time.Second
	lostSessionInterval = time.Second
	proposeTimeout      = 10 * time.Second
	retryDelay          = 200 * time.Millisecond // after a proposal that has failed
	// maxPendingReports limits the number of uncommitted reports of one session.
	maxPendingReports = 4096
)

// The actor of a proposal says on whose behalf it is made: that of this package, or of a node.
const dispatcherActor = "dispatcher"

func nodeActor(node model.NodeID) string { return "node:" + string(node) }

func New(cfg Config) *Server {
	if cfg.Coalesce == 0 {
		cfg.Coalesce = 20 * time.Millisecond
	}
	if cfg.Host == nil {
		cfg.Host = healthyHost{}
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Server{
		cfg: cfg, sessions: map[model.NodeID]*session{}, cloneClaims: map[model.NodeID]cloneClaim{},
		sessionEnded: make(chan struct{}, 1), acks: newAckBatcher(cfg), rounds: newRounds(),
	}
}

// Session serves one agent until its heartbeats stop, its stream breaks, or another session of its node begins.
func (s *Server) Session(stream pb.Dispatcher_SessionServer) error {
	// A manager is unfit if its state has stalled. It refuses at once, because the node has only seconds to find another.
	if err := s.cfg.Host.Unfit(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	in := newInbox(ctx, stream)
	hello, err := in.awaitHello(ctx)
	if err != nil {
		return err
	}
	desc, err := wire.NodeDescriptionFromProto(hello.GetDescription())
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the node's description is malformed: %v", err)
	}
	desc.SeenFrom = translatedSource(ctx, desc) // the address that NAT has given it, if any
	conn := newConnection(ctx, &desc)           // also sets desc.RoundTrip
	node := rpcauth.Peer(stream.Context()).Node
	ss := &session{server: s, node: node, stream: stream, inbox: in, cancel: cancel,
		done: make(chan struct{}), newCalls: make(chan *nodeCall)}
	ss.conn = conn
	if err := s.refuseClone(ctx, node, desc); err != nil {
		return err
	}
	if err := s.registerSession(ctx, ss); err != nil {
		return err
	}
	defer s.unregisterSession(ss)
	if err := ss.open(ctx, desc, hello); err != nil {
		return err
	}
	s.cfg.Logger.Info("session opened", "peer", node, "epoch", ss.feed.Epoch)
	err = ss.run(ctx)
	// If this manager has cancelled the session, and not the agent, the agent is told why.
	if cause := context.Cause(ctx); cause != nil && stream.Context().Err() == nil {
		err = cause
	}
	s.cfg.Logger.Info("session ended", "peer", node, "epoch", ss.feed.Epoch, "reason", err)
	return err
}

var errSuperseded = status.Error(codes.Aborted, "another session of the node has begun")

// registerSession registers ss as the session of its node, after it has ended the previous one.
func (s *Server) registerSession(ctx context.Context, ss *session) error {
	for {
		s.mu.Lock()
		old := s.sessions[ss.node]
		if old == nil {
			s.sessions[ss.node] = ss
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		old.cancel(errSuperseded)
		select {
		case <-old.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Server) unregisterSession(ss *session) {
	s.mu.Lock()
	delete(s.sessions, ss.node)
	s.mu.Unlock()
	close(ss.done)
	wake.Up(s.sessionEnded)
}

// Run does the work that all sessions share, until ctx ends. It begins the rounds in which they send changes, and
// proposes acknowledgements and closed sessions.
func (s *Server) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { s.rounds.run(ctx, s.cfg); return nil })
	g.Go(func() error { s.acks.run(ctx); return nil })
	g.Go(func() error { return s.runLostSessionCloser(ctx) })
	return g.Wait()
}

// runLostSessionCloser keeps closing the sessions that this manager holds according to the state, but not in fact.
// These are sessions that broke, and those from before a restart of the manager. It derives them from the state alone,
// so it repeats a failed proposal automatically.
func (s *Server) runLostSessionCloser(ctx context.Context) error {
	timer := time.NewTimer(pulse.In(lostSessionInterval)) // pulse.In aligns it with the process's other timers
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.sessionEnded:
		case <-timer.C:
		}
		wake.Sleep(ctx, time.Millisecond) // sessions often end together, and then share an entry
		select {
		case <-s.sessionEnded:
		default:
		}
		timer.Reset(pulse.In(lostSessionInterval))
		if err := s.cfg.Host.Unfit(); err != nil {
			// This manager's state has stalled, so it does not propose the ends of its sessions. The leader records them.
			s.EndSessions(err)
			continue
		}
		s.closeLostSessions(ctx)
	}
}

// closeLostSessions records the end of the sessions that this manager has lost. Meanwhile it registers a placeholder
// for them, so that new sessions must wait.
func (s *Server) closeLostSessions(ctx context.Context) {
	placeholder := &session{cancel: func(error) {}, done: make(chan struct{})}
	var cmds []state.Command
	s.mu.Lock()
	for n := range s.cfg.Backend.View().Nodes() {
		if n.Status.State == model.NodeReady && n.Status.Manager == s.cfg.Self && s.sessions[n.ID] == nil {
			s.sessions[n.ID] = placeholder
			cmds = append(cmds, state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: s.cfg.Self})
		}
	}
	s.mu.Unlock()
	if len(cmds) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	_, err := s.cfg.Backend.Propose(ctx, dispatcherActor, cmds...)
	s.mu.Lock()
	maps.DeleteFunc(s.sessions, func(_ model.NodeID, ss *session) bool { return ss == placeholder })
	s.mu.Unlock()
	close(placeholder.done)
	if err != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("cannot close lost sessions yet", "sessions", len(cmds), "error", err)
	}
}
