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

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// session is the stream of one agent.
type session struct {
	server *Server
	node   swarmnet.NodeID
	stream pb.Dispatcher_SessionServer
	in     *inbox
	line   line
	// beatPeriod is the longest time between two messages to the agent.
	beatPeriod time.Duration
	cancel     context.CancelCauseFunc
	done       chan struct{}

	lastMessage atomic.Pointer[time.Time] // from the agent; nil before the first
	sending     sync.Mutex                // held during a Send
	confirmed   atomic.Uint64             // the revision for the next heartbeat
	opened      state.OpenSession         // as it was proposed
	feed        Feed
	reports     *reports

	questions    chan *asked // nil if the session is only a placeholder
	lastQuestion uint64
	waiting      map[uint64]*asked // questions without an answer, by id
}

// open records the session in the state and sends the Welcome.
func (ss *session) open(ctx context.Context, desc swarmnet.NodeDescription, hello *pb.Hello) error {
	epoch, err := ss.admit(ctx, hello.GetEpoch())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	open := state.OpenSession{Node: ss.node, Description: desc, NewEpoch: epoch == 0, HasVolumes: hello.GetHasVolumes()}
	for _, id := range hello.GetFormer() {
		if swarmnet.ValidID(id) && len(open.Former) < limits.FormerNodes {
			open.Former = append(open.Former, swarmnet.NodeID(id))
		}
	}
	epoch, err = openSession(ctx, ss.server.cfg, open)
	if err != nil {
		return err
	}
	ss.opened = open
	ss.beatPeriod = ss.period() + ss.line.expected // a home has a longer timeout, and may pay for its traffic
	ss.feed = Feed{Manager: ss.server.cfg.Self, Node: ss.node, Epoch: epoch, Steps: &ss.server.rounds.steps}
	ss.reports = newReports(ss.server.cfg.Backend, ss.node, epoch)
	return ss.transmit(&pb.ManagerMessage{Message: &pb.ManagerMessage_Welcome{
		Welcome: &pb.Welcome{
			Epoch: epoch, HeartbeatPeriod: durationpb.New(ss.period()),
			ManagerHeartbeatPeriod: durationpb.New(ss.beatPeriod),
		},
	}})
}

// admit checks that the node belongs to the cluster, and returns the epoch that the agent claims if it is correct.
// Otherwise it returns 0 to request a new epoch. A wrong epoch is possible if an earlier attempt of the agent to open a
// session was committed late. admit calls Linearize if the state of this manager may be outdated.
func (ss *session) admit(ctx context.Context, epoch uint64) (uint64, error) {
	n, ok := ss.view().Node(ss.node)
	if !ok || epoch != 0 && epoch != n.Epoch {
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

func (ss *session) period() time.Duration { return ss.server.period() }

func (s *Server) period() time.Duration {
	if c, _ := s.cfg.Backend.View().Cluster(); c.Spec.HeartbeatPeriod > 0 {
		return c.Spec.HeartbeatPeriod
	}
	return swarmnet.DefaultClusterSpec().HeartbeatPeriod
}

// run serves the open session.
func (ss *session) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return ss.reports.run(ctx) })
	g.Go(func() error { return ss.serve(ctx) })
	g.Go(func() error { return ss.beat(ctx) })
	g.Go(func() error { return ss.correctRoundTrip(ctx) })
	return g.Wait()
}

// missedHeartbeats is the number of heartbeat periods without a message after which an agent counts as unreachable.
const missedHeartbeats = 3

var errSilent = status.Error(codes.DeadlineExceeded, "the agent has gone silent")

// patience returns the time within which the agent's next message must arrive.
func (ss *session) patience() time.Duration { return missedHeartbeats*ss.period() + ss.line.follow() }

func (ss *session) serve(ctx context.Context) error {
	ss.line.follow()
	_, round := ss.server.rounds.current()
	if err := ss.send(ctx, ss.complete); err != nil {
		return err
	}
	deadline := lag.NewTimer(ss.patience())
	defer deadline.Stop()
	heard := func(m *pb.AgentMessage) error {
		defer func() { deadline.Reset(ss.patience()) }()
		return ss.receive(ctx, m)
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ss.in.errs:
			return err
		case <-deadline.C:
			select {
			case m := <-ss.in.msgs: // this session was busy, not its agent silent
				if err := heard(m); err != nil {
					return err
				}
			default:
				return errSilent
			}
		case m := <-ss.in.msgs:
			if err := heard(m); err != nil {
				return err
			}
		case <-round:
			_, round = ss.server.rounds.current()
			if err := ss.sendVolumeRecords(); err != nil {
				return err
			}
			if err := ss.send(ctx, ss.delta); err != nil {
				return err
			}
		case x := <-ss.questions:
			if err := ss.put(x); err != nil {
				return err
			}
		case n := <-ss.reports.committed:
			m := &pb.ManagerMessage_StatusesCommitted{StatusesCommitted: &pb.StatusesCommitted{Count: n}}
			if err := ss.transmit(&pb.ManagerMessage{Message: m}); err != nil {
				return err
			}
		}
	}
}

func (ss *session) receive(ctx context.Context, m *pb.AgentMessage) error {
	ss.lastMessage.Store(new(time.Now()))
	switch {
	case m.GetHello() != nil:
		return status.Error(codes.InvalidArgument, "the session has begun already")
	case m.GetTaskStatuses() != nil:
		return ss.reports.add(m.GetTaskStatuses())
	case m.GetDegradedPorts() != nil:
		return ss.reports.ports(m.GetDegradedPorts())
	case m.GetFloating() != nil:
		return ss.reports.floating(m.GetFloating())
	case m.GetVolumes() != nil:
		if err := ss.reports.volumes(m.GetVolumes()); err != nil {
			return err
		}
		return ss.sendVolumeRecords()
	case m.GetResync() != nil:
		return ss.send(ctx, ss.complete)
	case m.GetAnswer() != nil:
		ss.answered(m.GetAnswer())
	case m.GetApplied() != nil:
		ss.feed.Applied(m.GetApplied().GetRevision())
		ss.acknowledge()
	}
	return nil // a heartbeat, or a message that this version does not know; both show that the agent is alive
}

func (ss *session) view() *state.State { return ss.server.cfg.Backend.View() }

// send sends the message that compute returns in the session's turn, unless that is nil.
func (ss *session) send(ctx context.Context, compute func() (*pb.ManagerMessage, error)) error {
	m, err := ss.server.rounds.inTurn(ctx, compute)
	if m != nil {
		err = ss.transmit(m)
	}
	if err == nil { // only now, because a heartbeat must not overtake the changes that it confirms
		ss.confirmed.Store(ss.feed.Confirmed())
	}
	return err
}

func (ss *session) complete() (*pb.ManagerMessage, error) {
	view := ss.view()
	if err := ss.feed.Check(view); err != nil { // a removed node must not get the next gossip key
		return nil, err
	}
	m := &pb.ManagerMessage_Complete{Complete: wire.AssignmentSetToProto(ss.feed.Complete(view))}
	return &pb.ManagerMessage{Message: m}, nil
}

// delta returns the changes from the last set to the state of the round, if there are any.
func (ss *session) delta() (*pb.ManagerMessage, error) {
	view, _ := ss.server.rounds.current()
	if view.Revision() <= ss.feed.checked { // the complete set was newer
		return nil, nil
	}
	if err := ss.feed.Check(view); err != nil {
		return nil, err
	}
	d, changed := ss.feed.Delta(view)
	ss.server.rounds.count(d, changed)
	if !changed {
		ss.acknowledge()
		return nil, nil
	}
	return &pb.ManagerMessage{Message: &pb.ManagerMessage_Delta{Delta: wire.DeltaToProto(d)}}, nil
}
