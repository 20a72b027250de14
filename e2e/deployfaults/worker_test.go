package deployfaults

import (
	"context"
	"fmt"
	"net/netip"
	"runtime"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// beat is the time between two heartbeats. A worker then also takes the next step of each task.
const beat = 40 * time.Millisecond

// worker keeps a session with any manager, and runs its tasks as entries of workloads.
type worker struct {
	*cluster
	number   int
	id       *ca.Identity
	statuses map[model.TaskID]model.TaskStatus
	images   map[string]bool
	stop     func()
}

func (c *cluster) startWorker(number int, id *ca.Identity) *worker {
	w := &worker{
		cluster: c, number: number, id: id, statuses: map[model.TaskID]model.TaskStatus{}, images: map[string]bool{},
	}
	addrs := c.addrs()
	w.stop = c.run(func(ctx context.Context) {
		for i := number; wake.Sleep(ctx, beat); i++ {
			_ = w.keepSession(ctx, addrs[i%len(addrs)]) // the next manager gets its turn
		}
	})
	return w
}

func (w *worker) losePower() {
	w.stop()
	w.workloads.lose(w)
}

func (w *worker) hello() *pb.AgentMessage {
	addr := netip.AddrFrom4([4]byte{127, 0, 1, byte(w.number + 1)})
	description := wire.NodeDescriptionToProto(model.NodeDescription{
		Hostname: fmt.Sprint("w", w.number+1), OS: "linux", Arch: runtime.GOARCH, Containerd: "acted",
		VTEP: addr, APIAddr: netip.AddrPortFrom(addr, 1).String(), UnderlayMTU: 1500, FeatureLevel: version.FeatureLevel,
	})
	return &pb.AgentMessage{Message: &pb.AgentMessage_Hello{Hello: &pb.Hello{Description: description}}}
}

// keepSession serves a session until it fails.
func (w *worker) keepSession(ctx context.Context, addr string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	conn, err := grpc.NewClient("passthrough:///"+addr, w.id.DialOptions()...)
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := pb.NewDispatcherClient(conn).Session(ctx)
	if err != nil {
		return err
	}
	received := make(chan *pb.ManagerMessage)
	go func() {
		for ctx.Err() == nil {
			m, err := stream.Recv()
			if err != nil {
				cancel(err)
				return
			}
			select {
			case received <- m:
			case <-ctx.Done():
			}
		}
	}()
	ticker := time.NewTicker(beat)
	defer ticker.Stop()
	set := model.EmptyAssignmentSet()
	for out := []*pb.AgentMessage{w.hello()}; err == nil; {
		for _, m := range out {
			_ = stream.Send(m) // Recv gets the error
		}
		select {
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-ticker.C:
			out = w.step(set)
		case m := <-received:
			out, err = receive(&set, m)
		}
	}
	return err
}

// receive applies a message to the assignments, and returns the answers.
func receive(set *model.AssignmentSet, m *pb.ManagerMessage) (out []*pb.AgentMessage, err error) {
	switch {
	case m.GetComplete() != nil:
		*set, err = wire.AssignmentSetFromProto(m.GetComplete())
	case m.GetDelta() != nil:
		var delta wire.Delta
		delta, err = wire.DeltaFromProto(m.GetDelta())
		*set = delta.Apply(*set)
	case m.GetQuestion() != nil:
		answer := &pb.Answer{Id: m.GetQuestion().GetId(), What: &pb.Answer_Error{Error: "this worker answers nothing"}}
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_Answer{Answer: answer}})
	}
	return out, err
}

// step advances each task, and returns the reports.
func (w *worker) step(set model.AssignmentSet) []*pb.AgentMessage {
	out := []*pb.AgentMessage{{Message: &pb.AgentMessage_Heartbeat{Heartbeat: &pb.Heartbeat{}}}}
	if set.Revision == 0 {
		return out
	}
	for id := range w.statuses {
		if _, isAssigned := set.Tasks[id]; !isAssigned {
			w.workloads.end(id, stopped)
		}
	}
	updates := &pb.TaskStatuses{}
	for id, t := range set.Tasks {
		status := w.nextStatus(set, t)
		if status.State > w.statuses[id].State {
			status.At = time.Now()
			w.statuses[id] = status
		}
		if status := w.statuses[id]; status.State > t.Status.State {
			update := &pb.TaskStatusUpdate{Task: string(id), Status: wire.TaskStatusToProto(status)}
			updates.Updates = append(updates.Updates, update)
		}
	}
	if len(updates.Updates) > 0 {
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_TaskStatuses{TaskStatuses: updates}})
	}
	return append(out, &pb.AgentMessage{Message: &pb.AgentMessage_Applied{Applied: &pb.Applied{Revision: set.Revision}}})
}

// nextStatus starts or ends the workload of a task, if that is due.
func (w *worker) nextStatus(set model.AssignmentSet, t model.Task) model.TaskStatus {
	status := w.statuses[t.ID]
	runs, image := status.State == model.TaskRunning, t.Spec.Image()
	switch {
	case status.State.Terminal():
		return status
	case t.Desired >= model.DesireShutdown:
		w.workloads.end(t.ID, stopped)
		return model.TaskStatus{State: model.TaskShutdown}
	case runs && t.ServiceName == jobName:
		w.workloads.end(t.ID, completed)
		return model.TaskStatus{State: model.TaskComplete}
	case runs:
		return status
	case !w.images[image] && w.registry.isDown.Load():
		cause := model.Cause{Code: model.CauseImage}
		return model.TaskStatus{State: model.TaskRejected, Err: "the registry does not answer", Cause: cause}
	}
	w.images[image] = true
	if t.Desired < model.DesireRunning {
		return model.TaskStatus{State: model.TaskPreparing, Cause: model.Cause{Code: model.CausePrepared}}
	}
	w.workloads.start(w, t, set.Secrets)
	return model.TaskStatus{State: model.TaskRunning}
}
