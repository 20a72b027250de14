package main

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// standIn is a worker as the managers see it: it has a certificate and a session, reports that its tasks do as they
// should, and acknowledges each set. It keeps nothing and has no kernel, so a thousand fit into one process.
type standIn struct {
	*tally
	id          *ca.Identity
	description model.NodeDescription
	epoch       uint64
	running     map[string]bool // tasks
}

// tally is what all stand-ins count.
type tally struct {
	sessions atomic.Int64 // that have got their whole set
	ended    atomic.Int64 // sessions
	running  atomic.Int64 // tasks
	started  atomic.Int64 // tasks
}

// standInDescription returns a description with an address to which no node of a lab has a route.
func standInDescription(name string, number int) model.NodeDescription {
	return model.NodeDescription{
		Hostname: name, OS: "linux", Arch: "amd64", UnderlayMTU: 1500, FeatureLevel: version.FeatureLevel,
		VTEP: netip.AddrFrom4([4]byte{198, 18, byte(number / 250), byte(number%250 + 1)}),

		GossipPubKey: make([]byte, 32), Containerd: "stand-in",
	}
}

// run keeps a session with one of the managers, beginning with that of a number.
func (s *standIn) run(ctx context.Context, managers []string, next int) {
	for ; sleep(ctx, 20*time.Millisecond) == nil; next++ {
		_ = s.session(ctx, managers[next%len(managers)]) // tally.ended counts the errors that matter
	}
}

func (s *standIn) session(ctx context.Context, addr string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	late := time.AfterFunc(3*time.Second, cancel) // as an agent waits for the welcome
	defer late.Stop()
	conn, err := grpc.NewClient("passthrough:///"+addr, s.id.DialOptions()...)
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := pb.NewDispatcherClient(conn).Session(ctx)
	if err != nil {
		return err
	}
	var sending sync.Mutex
	send := func(m *pb.AgentMessage) {
		sending.Lock()
		defer sending.Unlock()
		_ = stream.Send(m) // Recv returns the error
	}
	hello := &pb.Hello{Description: wire.NodeDescriptionToProto(s.description), Epoch: s.epoch}
	send(&pb.AgentMessage{Message: &pb.AgentMessage_Hello{Hello: hello}})
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		set := m.GetDelta().GetSet()
		switch {
		case m.GetWelcome() != nil:
			late.Stop()
			s.epoch = m.GetWelcome().GetEpoch()
			go func() {
				for sleep(ctx, m.GetWelcome().GetHeartbeatPeriod().AsDuration()) == nil {
					send(&pb.AgentMessage{Message: &pb.AgentMessage_Heartbeat{Heartbeat: &pb.Heartbeat{}}})
				}
			}()
		case m.GetQuestion() != nil: // it has no volumes, folders or output, and the managers must not wait for it
			send(&pb.AgentMessage{Message: &pb.AgentMessage_Answer{Answer: &pb.Answer{Id: m.GetQuestion().GetId()}}})
		case m.GetComplete() != nil:
			set = m.GetComplete()
			s.sessions.Add(1)
			defer func() { s.sessions.Add(-1); s.ended.Add(1) }()
		}
		if set == nil {
			continue
		}
		if updates := s.follow(set.GetTasks(), m.GetDelta().GetRemovedTasks()); updates != nil {
			statuses := &pb.TaskStatuses{Updates: updates}
			send(&pb.AgentMessage{Message: &pb.AgentMessage_TaskStatuses{TaskStatuses: statuses}})
		}
		send(&pb.AgentMessage{Message: &pb.AgentMessage_Applied{Applied: &pb.Applied{Revision: set.GetRevision()}}})
	}
}

// follow returns the reports of tasks that start or stop.
func (s *standIn) follow(tasks []*pb.Task, removed []string) (updates []*pb.TaskStatusUpdate) {
	before := len(s.running)
	for _, m := range tasks {
		t, _ := wire.TaskFromProto(m)
		want := model.TaskStatus{State: t.Status.State, At: time.Now()}
		switch {
		case t.Desired >= model.DesireShutdown:
			want.State = model.TaskShutdown
			delete(s.running, m.GetId())
		case t.Desired == model.DesireRunning && t.Status.State < model.TaskRunning:
			want.State = model.TaskRunning
		case t.Status.State == model.TaskRunning && !s.running[m.GetId()]: // the managers have stored the report
			s.running[m.GetId()] = true
			s.started.Add(1)
		}
		if want.State > t.Status.State {
			updates = append(updates, &pb.TaskStatusUpdate{Task: m.GetId(), Status: wire.TaskStatusToProto(want)})
		}
	}
	for _, id := range removed {
		delete(s.running, id)
	}
	s.tally.running.Add(int64(len(s.running) - before))
	return updates
}
