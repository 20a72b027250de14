package dispatcher

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// session is the stream of one agent. It sends a delta in each round, when all sessions of the manager move to a new
// state together: see rounds.go.
type session struct {
	server *Server
	node   model.NodeID
	stream pb.Dispatcher_SessionServer
	inbox  *inbox
	conn   connection
	// managerHeartbeatPeriod is the longest time between two messages to the agent.
	managerHeartbeatPeriod time.Duration
	cancel                 context.CancelCauseFunc
	done                   chan struct{}

	lastMessageAt     atomic.Pointer[time.Time] // from the agent; nil before the first
	sendMu            sync.Mutex                // held during a Send
	confirmedRevision atomic.Uint64             // heartbeats say that the sent sets are current up to it
	openCommand       state.OpenSession         // as it was proposed; a corrected round trip repeats it
	feed              Feed
	reports           *reportQueue

	newCalls     chan *nodeCall // nil in the placeholder of closeLostSessions
	lastCallID   uint64
	pendingCalls map[uint64]*nodeCall // node RPCs without an answer, by id
}

// open records the session in the state and sends the Welcome.
func (ss *session) open(ctx context.Context, desc model.NodeDescription, hello *pb.Hello) error {
	epoch, err := ss.checkEpoch(ctx, hello.GetEpoch())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	open := state.OpenSession{Node: ss.node, Description: desc, NewEpoch: epoch == 0, HasVolumes: hello.GetHasVolumes()}
	for _, id := range hello.GetFormer() { // the ids that the host had before it joined again
		if model.ValidID(id) && len(open.Former) < limits.FormerNodes {
			open.Former = append(open.Former, model.NodeID(id))
		}
	}
	epoch, err = openSession(ctx, ss.server.cfg, open)
	if err != nil {
		return err
	}
	ss.openCommand = open
	// An outbound-only node gets fewer heartbeats, because it has a longer timeout and may pay for its traffic. For other
	// nodes, minRoundTrip is 0.
	ss.managerHeartbeatPeriod = ss.heartbeatPeriod() + ss.conn.minRoundTrip
	ss.feed = Feed{Manager: ss.server.cfg.Self, Node: ss.node, Epoch: epoch, Steps: &ss.server.rounds.steps}
	ss.reports = newReportQueue(ss.server.cfg.Backend, ss.node, ss.feed.Manager, epoch)
	return ss.transmit(&pb.ManagerMessage{Message: &pb.ManagerMessage_Welcome{
		Welcome: &pb.Welcome{
			Epoch: epoch, HeartbeatPeriod: durationpb.New(ss.heartbeatPeriod()),
			ManagerHeartbeatPeriod: durationpb.New(ss.managerHeartbeatPeriod),
		},
	}})
}

// checkEpoch checks that the node belongs to the cluster, and returns the epoch that the agent claims if it is correct.
// Otherwise it returns 0 to request a new epoch. The epoch counts the starts of the node's agent. A wrong one is
// possible if an earlier attempt of the agent to open a session was committed late.
func (ss *session) checkEpoch(ctx context.Context, epoch uint64) (uint64, error) {
	n, ok := ss.view().Node(ss.node)
	claimsOtherEpoch := epoch != 0 && epoch != n.Epoch
	if !ok || claimsOtherEpoch { // the state of this manager may be outdated
		if err := ss.server.cfg.Backend.Linearize(ctx); err != nil {
			return 0, status.Errorf(codes.Unavailable, "%v", err)
		}
		n, ok = ss.view().Node(ss.node)
	}
	switch {
	case !ok:
		return 0, wire.RemovedError(ss.node)
	case epoch != n.Epoch:
		return 0, nil
	}
	return epoch, nil
}

func (ss *session) heartbeatPeriod() time.Duration { return ss.server.heartbeatPeriod() }

func (s *Server) heartbeatPeriod() time.Duration {
	if c, _ := s.cfg.Backend.View().Cluster(); c.Spec.HeartbeatPeriod > 0 {
		return c.Spec.HeartbeatPeriod
	}
	return model.DefaultClusterSpec().HeartbeatPeriod
}

// run serves the open session.
func (ss *session) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return ss.reports.run(ctx) })
	g.Go(func() error { return ss.serve(ctx) })
	g.Go(func() error { return ss.sendHeartbeats(ctx) })
	g.Go(func() error { return ss.keepRoundTripCorrected(ctx) })
	return g.Wait()
}

// missedHeartbeats is the number of heartbeat periods without a message after which an agent counts as unreachable.
const missedHeartbeats = 3

var errAgentTimeout = status.Error(codes.DeadlineExceeded, "the agent has gone silent")

// messageTimeout returns the time within which the agent's next message must arrive. It also adapts the connection's
// own timeout.
func (ss *session) messageTimeout() time.Duration {
	return missedHeartbeats*ss.heartbeatPeriod() + ss.conn.adaptToRoundTrip()
}

// serve is the session's main loop. It sends the complete set and then a delta in each round, handles the agent's
// messages, and passes on node RPCs.
func (ss *session) serve(ctx context.Context) error {
	ss.conn.adaptToRoundTrip() // before the complete set, which may be large
	_, nextRound := ss.server.rounds.current()
	if err := ss.computeAndSend(ctx, ss.completeMessage); err != nil {
		return err
	}
	if err := ss.sendBindPaths(); err != nil {
		return err
	}
	deadline := lag.NewTimer(ss.messageTimeout()) // it fires later while this process is overloaded
	defer deadline.Stop()
	handle := func(m *pb.AgentMessage) error {
		defer func() { deadline.Reset(ss.messageTimeout()) }()
		return ss.handleMessage(ctx, m)
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ss.inbox.errs:
			return err
		case <-deadline.C:
			select {
			case m := <-ss.inbox.msgs: // this session was busy, but its agent has sent in time
				if err := handle(m); err != nil {
					return err
				}
			default:
				return errAgentTimeout
			}
		case m := <-ss.inbox.msgs:
			if err := handle(m); err != nil {
				return err
			}
		case <-nextRound:
			_, nextRound = ss.server.rounds.current()
			if err := ss.sendVolumeRecords(); err != nil { // decisions about its volumes
				return err
			}
			if err := ss.sendBindPaths(); err != nil {
				return err
			}
			if err := ss.reports.repeatPristine(); err != nil {
				return err
			}
			if err := ss.computeAndSend(ctx, ss.deltaMessage); err != nil {
				return err
			}
		case call := <-ss.newCalls:
			if err := ss.sendCall(call); err != nil {
				return err
			}
		case n := <-ss.reports.committedCount:
			m := &pb.ManagerMessage_StatusesCommitted{StatusesCommitted: &pb.StatusesCommitted{Count: n}}
			if err := ss.transmit(&pb.ManagerMessage{Message: m}); err != nil {
				return err
			}
		}
	}
}

func (ss *session) handleMessage(ctx context.Context, m *pb.AgentMessage) error {
	ss.lastMessageAt.Store(new(time.Now()))
	switch {
	case m.GetHello() != nil:
		return status.Error(codes.InvalidArgument, "the session has begun already")
	case m.GetTaskStatuses() != nil:
		return ss.reports.addTaskStatuses(m.GetTaskStatuses())
	case m.GetDegradedPorts() != nil:
		return ss.reports.addPorts(m.GetDegradedPorts())
	case m.GetFloating() != nil:
		return ss.reports.addFloating(m.GetFloating())
	case m.GetVolumes() != nil:
		if err := ss.reports.addVolumes(m.GetVolumes()); err != nil {
			return err
		}
		return ss.sendVolumeRecords()
	case m.GetBinds() != nil:
		return ss.reports.addBinds(m.GetBinds())
	case m.GetResync() != nil:
		return ss.computeAndSend(ctx, ss.completeMessage)
	case m.GetAnswer() != nil:
		ss.deliverAnswer(m.GetAnswer())
	case m.GetApplied() != nil:
		ss.feed.Applied(m.GetApplied().GetRevision())
		ss.acknowledge()
	}
	return nil // a heartbeat, or a message that this version does not know; both show that the agent is alive
}

func (ss *session) view() *state.State { return ss.server.cfg.Backend.View() }

// computeAndSend calls compute, and sends the message unless it is nil. It first waits for a turn, because only a few
// sessions may compute at once.
func (ss *session) computeAndSend(ctx context.Context, compute func() (*pb.ManagerMessage, error)) error {
	m, err := ss.server.rounds.inTurn(ctx, compute)
	if m != nil {
		err = ss.transmit(m)
	}
	if err == nil { // only now, because a heartbeat must not overtake the changes that it confirms
		ss.confirmedRevision.Store(ss.feed.Confirmed())
	}
	return err
}

// completeMessage returns the node's whole assignment set.
func (ss *session) completeMessage() (*pb.ManagerMessage, error) {
	view := ss.view()
	if err := ss.feed.Check(view); err != nil { // a removed node must not get the next gossip key
		return nil, err
	}
	m := &pb.ManagerMessage_Complete{Complete: wire.AssignmentSetToProto(ss.feed.Complete(view))}
	return &pb.ManagerMessage{Message: m}, nil
}

// deltaMessage returns the changes from the last set to the state of the round, if there are any.
func (ss *session) deltaMessage() (*pb.ManagerMessage, error) {
	view, _ := ss.server.rounds.current()
	if view.Revision() <= ss.feed.checkedRevision { // the complete set was newer
		return nil, nil
	}
	if err := ss.feed.Check(view); err != nil {
		return nil, err
	}
	d, changed := ss.feed.Delta(view)
	ss.server.rounds.addCost(d, changed) // the pause before the next round grows with it
	if !changed {
		// Nothing has changed for the node, so what it has applied now covers this revision, too.
		ss.acknowledge()
		return nil, nil
	}
	return &pb.ManagerMessage{Message: &pb.ManagerMessage_Delta{Delta: wire.DeltaToProto(d)}}, nil
}
