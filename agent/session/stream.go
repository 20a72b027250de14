package session

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// welcomeTimeout limits the time from the start of a connection to the manager's Welcome, on a LAN.
const welcomeTimeout = 3 * time.Second

// mostWelcomeTimeout is the limit to which welcomeTimeout grows while the managers are too slow.
const mostWelcomeTimeout = 4 * welcomeTimeout

// errSlow ends a stream that a manager has not welcomed in time.
var errSlow = errors.New("no answer")

// errRenewed ends a stream because the node's description has changed. The next stream begins with the new one.
var errRenewed = errors.New("the node's description has changed")

// errFormer ends a stream to a manager from before the cluster was recovered with a new epoch. That manager learns of
// the recovery from the new managers.
var errFormer = errors.New("the manager is of the cluster as it was before it was recreated")

type client = pb.Dispatcher_SessionClient

// stream runs one stream until it breaks. welcomed reports whether the manager accepted this node.
func (s *Session) stream(ctx context.Context, addr string, timeout time.Duration, save chan<- struct{},
) (welcomed bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout += s.connectGrace()
	late := lag.AfterFunc(timeout, func() { cancel(fmt.Errorf("%w within %s", errSlow, timeout)) })
	defer late.Stop()
	conn, err := s.cfg.Dial(ctx, addr)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	if err := s.reportUse(ctx, pb.NewDispatcherClient(conn)); err != nil {
		return false, because(ctx, err)
	}
	st, err := pb.NewDispatcherClient(conn).Session(ctx)
	if err != nil {
		return false, because(ctx, err)
	}
	select {
	case <-s.renew: // this stream sends the description
	default:
	}
	now := s.Read()
	hello := &pb.Hello{Description: wire.NodeDescriptionToProto(s.cfg.Describe()), Epoch: now.Epoch, ClusterEpoch: now.Set.Cluster.Epoch}
	s.announceVolumes(hello)
	if err := st.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Hello{Hello: hello}}); err != nil {
		_, err = st.Recv() // Send only returns EOF; Recv has the status
		return false, because(ctx, err)
	}
	m, err := st.Recv()
	if err != nil {
		return false, because(ctx, err)
	}
	w := m.GetWelcome()
	if w == nil {
		return false, errors.New("the manager does not begin with a welcome")
	}
	if !late.Stop() {
		return false, because(ctx, context.Canceled)
	}
	s.begin(addr, w, cancel)
	defer s.ended()

	streamCtx := ctx
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		err := s.sendAll(ctx, st, w.GetHeartbeatPeriod().AsDuration())
		if err != nil {
			cancel(err) // Recv waits on the stream's own context
		}
		return err
	})
	ask := func(q *pb.Question) { g.Go(func() error { s.answer(ctx, q); return nil }) }
	watched := &watchedClient{client: st}
	g.Go(func() error { return s.receiveAll(watched, save, ask) })
	g.Go(func() error {
		err := s.watchManager(ctx, watched, w)
		if err != nil {
			cancel(err)
		}
		return err
	})
	g.Go(func() error {
		err := s.watchLag(ctx, addr)
		if err != nil {
			cancel(err)
		}
		return err
	})
	err = because(streamCtx, g.Wait())
	return !errors.Is(err, errFormer), err
}

// connectGrace returns the time that a new connection and its first calls need beyond that on a LAN.
func (s *Session) connectGrace() time.Duration {
	return model.NodeDescription{RoundTrip: s.roundTrip()}.ConnectGrace()
}

func (s *Session) roundTrip() time.Duration {
	if s.cfg.RoundTrip == nil {
		return 0
	}
	return s.cfg.RoundTrip()
}

// because returns the cause for which we ended the stream, if there is one, instead of "context canceled".
func because(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

func (s *Session) begin(addr string, w *pb.Welcome, end context.CancelCauseFunc) {
	epoch := w.GetEpoch()
	s.mu.Lock()
	s.manager, s.epoch, s.endStream = addr, epoch, end
	s.beatPeriod = w.GetManagerHeartbeatPeriod().AsDuration()
	s.overdue, s.hasStreamSet = 0, false
	s.outbox.NewStream()
	s.volumes.NewStream()
	s.binds.newStream()
	s.resync, s.answers = false, nil
	s.untold = true // even if there is nothing to report, because the managers keep the paths of an earlier daemon
	s.floatingUntold = s.floating != nil
	s.mu.Unlock()
	s.cfg.Logger.Info("session with a manager", "manager", addr, "epoch", epoch)
	wake.Up(s.changed)
	wake.Up(s.send)
}

func (s *Session) ended() {
	s.mu.Lock()
	s.manager, s.confirms = "", false
	s.mu.Unlock()
	wake.Up(s.changed)
}

// sendAll sends messages as soon as they are due, and a heartbeat in each period. A heartbeat may come up to half a
// period early.
func (s *Session) sendAll(ctx context.Context, st client, period time.Duration) error {
	if period <= 0 {
		period = time.Second
	}
	var acknowledged uint64
	beat := time.NewTimer(0)
	defer beat.Stop()
	for {
		var out []*pb.AgentMessage
		select {
		case <-ctx.Done():
			return st.CloseSend()
		case <-s.renew:
			return errRenewed
		case <-beat.C:
			beat.Reset(max(pulse.In(period), period/2))
			out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_Heartbeat{Heartbeat: &pb.Heartbeat{}}})
		case <-s.send:
			out = s.due(&acknowledged)
		}
		for _, m := range out {
			if err := st.Send(m); err != nil {
				return nil // Recv returns the reason
			}
		}
	}
}

// due returns the messages that must be sent now.
func (s *Session) due(acknowledged *uint64) []*pb.AgentMessage {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []*pb.AgentMessage
	if s.resync {
		s.resync = false
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_Resync{Resync: &pb.Resync{}}})
	}
	if s.untold {
		s.untold = false
		m := &pb.DegradedPorts{Ports: wire.DegradedPortsToProto(s.ports), Failures: wire.PartFailuresToProto(s.failing)}
		m.Paths, m.SwitchReport = wire.PeerPathsToProto(s.paths), wire.SwitchReportToProto(s.switchReport)
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_DegradedPorts{DegradedPorts: m}})
	}
	if s.floatingUntold {
		s.floatingUntold = false
		m := &pb.FloatingReports{Reports: wire.FloatingReportsToProto(*s.floating)}
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_Floating{Floating: m}})
	}
	s.volumes.Send(func(reports []model.VolumeReport, complete bool) {
		m := &pb.VolumeReports{Reports: wire.VolumeReportsToProto(reports), Complete: complete}
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_Volumes{Volumes: m}})
	})
	out = append(out, s.binds.takeMessages()...)
	if updates := s.outbox.Next(); updates != nil {
		m := &pb.TaskStatuses{}
		for _, u := range updates {
			m.Updates = append(m.Updates, &pb.TaskStatusUpdate{Task: string(u.Task), Status: wire.TaskStatusToProto(u.Status)})
		}
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_TaskStatuses{TaskStatuses: m}})
	}
	for _, a := range s.answers {
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_Answer{Answer: a}})
	}
	s.answers = nil
	if s.hasStreamSet && s.applied > *acknowledged {
		*acknowledged = s.applied
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_Applied{Applied: &pb.Applied{Revision: s.applied}}})
	}
	return out
}

// receiveAll builds assignment sets from the manager's messages and passes its questions to ask. It returns when the
// stream breaks, never with nil.
func (s *Session) receiveAll(st client, save chan<- struct{}, ask func(*pb.Question)) error {
	var f Fold
	asked := false // a complete set has been requested since the last gap
	taken := false // the node has the set of f
	for {
		m, err := st.Recv()
		if err != nil {
			return err
		}
		switch is := m.GetMessage().(type) {
		case *pb.ManagerMessage_Complete, *pb.ManagerMessage_Delta:
			fits, err := f.take(m)
			if err != nil {
				return fmt.Errorf("assignments: %w", err)
			}
			if !fits {
				if !asked {
					asked = true
					s.askForAll()
				}
				continue
			}
			asked = asked && m.GetComplete() == nil
		case *pb.ManagerMessage_StatusesCommitted:
			s.mu.Lock()
			s.outbox.Committed(is.StatusesCommitted.GetCount())
			s.mu.Unlock()
			continue
		case *pb.ManagerMessage_Volumes:
			s.takeVolumeRecords(is.Volumes)
			continue
		case *pb.ManagerMessage_WatchBinds:
			s.watchBinds(is.WatchBinds)
			continue
		case *pb.ManagerMessage_Question:
			ask(is.Question)
			continue
		default: // a heartbeat, or a message of a newer version
			if taken && !asked {
				s.confirm(m.GetConfirmedRevision())
			}
			continue
		}
		set, _ := f.Set()
		if now := s.Read(); now.Have && Former(set, now.Set) {
			return errFormer
		}
		if !taken && m.GetDelta() != nil {
			m = nil // it starts from a set of a manager that lagged behind
		}
		taken = s.accept(set, m)
		s.noteStreamSet()
		if taken {
			wake.Up(save)
		}
	}
}

// noteStreamSet lets the stream acknowledge revisions. Before its first set, they may be those of an earlier epoch of the
// cluster, which can be higher: a backup may be restored twice.
func (s *Session) noteStreamSet() {
	s.mu.Lock()
	isFirst := !s.hasStreamSet
	s.hasStreamSet = true
	s.mu.Unlock()
	if isFirst {
		wake.Up(s.send)
	}
}

func (s *Session) askForAll() {
	s.mu.Lock()
	s.resync = true
	s.mu.Unlock()
	wake.Up(s.send)
}

// accept replaces the current set, unless the new one is older: a manager that lags behind must not take this node
// back. It reports whether it did. m is for the journal. If the set encrypts existing networks or changes the policy of
// a task here, it is saved first. Otherwise, after a power failure, the node would undo that until a manager answers.
func (s *Session) accept(set model.AssignmentSet, m *pb.ManagerMessage) bool {
	now := s.Read()
	if now.Have && Older(set, now.Set) {
		return false
	}
	if (set.EncryptsNetworkOf(now.Set) || changesPolicy(now.Set, set)) && s.cfg.Path != "" {
		s.saving.Lock()
		defer s.saving.Unlock()
		if err := errors.Join(s.encoder.save(s.cfg.Path, s.cfg.Key, set), s.fsync(s.cfg.Path)); err != nil {
			s.cfg.Logger.Warn("cannot save the assignments", "err", errors.Join(err, os.RemoveAll(s.cfg.Path)))
		}
	}
	s.journaling.Lock()
	defer s.journaling.Unlock()
	if s.advanced != nil { // a delta does not continue the stored set
		s.advanced, m = nil, nil
	}
	s.warnOfJournal(s.journal.add(set, m))
	s.publish(set)
	return true
}

// changesPolicy reports whether a task that is in both sets has another policy in the second, or a network closes.
func changesPolicy(was, is model.AssignmentSet) bool {
	for id, n := range is.Networks {
		if old, had := was.Networks[id]; had && old.ServesGateway() && !n.ServesGateway() {
			return true
		}
	}
	for id, t := range is.Tasks {
		old, had := was.Tasks[id]
		a, b := was.Services[old.In()].Spec, is.Services[t.In()].Spec
		if had && !(slices.Equal(a.AllowFrom, b.AllowFrom) && slices.Equal(a.AllowTo, b.AllowTo)) {
			return true
		}
	}
	return false
}

// publish replaces the current set.
func (s *Session) publish(set model.AssignmentSet) {
	s.mu.Lock()
	if s.set.Cluster.ID != set.Cluster.ID || s.set.Cluster.Epoch != set.Cluster.Epoch {
		s.applied = 0 // its revisions were of another cluster or epoch
	}
	s.forgetFormer(set.Cluster.Managers)
	s.set, s.have, s.live, s.confirmed = set, true, true, 0
	close(s.newer)
	s.newer = make(chan struct{})
	s.outbox.Forget(func(id model.TaskID) bool { _, ok := set.Tasks[id]; return !ok })
	s.mu.Unlock()
	wake.Up(s.changed)
}
