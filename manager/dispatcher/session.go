package dispatcher

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet"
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
	cancel context.CancelCauseFunc
	done   chan struct{}

	lastMessage atomic.Int64 // time of the agent's last message in Unix nanoseconds
	feed        Feed
	reports     *reports

	questions    chan *asked // nil if the session is only a placeholder
	lastQuestion uint64
	waiting      map[uint64]*asked // questions without an answer, by id
}

// open records the session in the state and sends the Welcome.
func (ss *session) open(ctx context.Context, desc swarmnet.NodeDescription, epoch uint64) error {
	epoch, err := ss.admit(ctx, epoch)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	epoch, err = openSession(ctx, ss.server.cfg, ss.node, desc, epoch)
	if err != nil {
		return err
	}
	ss.feed = Feed{Manager: ss.server.cfg.Self, Node: ss.node, Epoch: epoch, Steps: &ss.server.rounds.steps}
	ss.reports = newReports(ss.server.cfg.Backend, ss.node, epoch)
	return ss.stream.Send(&pb.ManagerMessage{Message: &pb.ManagerMessage_Welcome{
		Welcome: &pb.Welcome{Epoch: epoch, HeartbeatPeriod: durationpb.New(ss.period())},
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
	return g.Wait()
}

// missedHeartbeats is the number of heartbeat periods without a message after which an agent counts as unreachable.
const missedHeartbeats = 3

func (ss *session) serve(ctx context.Context) error {
	_, round := ss.server.rounds.current()
	if err := ss.sendComplete(ctx); err != nil {
		return err
	}
	deadline := time.NewTimer(missedHeartbeats * ss.period())
	defer deadline.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ss.in.errs:
			return err
		case <-deadline.C:
			return status.Error(codes.DeadlineExceeded, "the agent has gone silent")
		case m := <-ss.in.msgs:
			if err := ss.receive(ctx, m); err != nil {
				return err
			}
			deadline.Reset(missedHeartbeats * ss.period())
		case <-round:
			var view *state.State
			view, round = ss.server.rounds.current()
			if err := ss.sendDelta(view); err != nil {
				return err
			}
		case x := <-ss.questions:
			if err := ss.put(x); err != nil {
				return err
			}
		case n := <-ss.reports.committed:
			m := &pb.ManagerMessage_StatusesCommitted{StatusesCommitted: &pb.StatusesCommitted{Count: n}}
			if err := ss.stream.Send(&pb.ManagerMessage{Message: m}); err != nil {
				return err
			}
		}
	}
}

func (ss *session) receive(ctx context.Context, m *pb.AgentMessage) error {
	ss.lastMessage.Store(time.Now().UnixNano())
	switch {
	case m.GetHello() != nil:
		return status.Error(codes.InvalidArgument, "the session has begun already")
	case m.GetTaskStatuses() != nil:
		return ss.reports.add(m.GetTaskStatuses())
	case m.GetDegradedPorts() != nil:
		return ss.reports.ports(m.GetDegradedPorts())
	case m.GetResync() != nil:
		return ss.sendComplete(ctx)
	case m.GetAnswer() != nil:
		ss.answered(m.GetAnswer())
	case m.GetApplied() != nil:
		ss.feed.Applied(m.GetApplied().GetRevision())
		ss.acknowledge()
	}
	return nil // a heartbeat, or a message that this version does not know; both show that the agent is alive
}

func (ss *session) view() *state.State { return ss.server.cfg.Backend.View() }

func (ss *session) sendComplete(ctx context.Context) error {
	set, err := ss.complete(ctx)
	if err != nil {
		return err
	}
	return ss.stream.Send(&pb.ManagerMessage{Message: &pb.ManagerMessage_Complete{Complete: set}})
}

// complete returns the whole set. If all nodes come at once, their sessions take turns. Otherwise their sets would fill
// the memory, and Raft would wait for a processor.
func (ss *session) complete(ctx context.Context) (*pb.Assignments, error) {
	if err := ss.server.completing.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer ss.server.completing.Release(1)
	view := ss.view()
	if err := ss.feed.Check(view); err != nil { // a removed node must not get the next gossip key
		return nil, err
	}
	return wire.AssignmentSetToProto(ss.feed.Complete(view)), nil
}

// sendDelta sends the changes from the last set to the state of a round, if there are any.
func (ss *session) sendDelta(view *state.State) error {
	if view.Revision() <= ss.feed.checked { // the complete set was newer
		return nil
	}
	if err := ss.feed.Check(view); err != nil {
		return err
	}
	d, changed := ss.feed.Delta(view)
	ss.server.rounds.count(d, changed)
	if !changed {
		ss.acknowledge()
		return nil
	}
	return ss.stream.Send(&pb.ManagerMessage{Message: &pb.ManagerMessage_Delta{Delta: wire.DeltaToProto(d)}})
}
