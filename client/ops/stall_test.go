package ops

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// heldService is a fake manager with one service. That keeps its state for a while, and then converges.
type heldService struct {
	grpc.ClientConnInterface
	Service
	tasks []model.Task
	until time.Time

	availability pb.Availability // of the tasks' node
}

func (m *heldService) Invoke(_ context.Context, _ string, in, out any, _ ...grpc.CallOption) error {
	switch req := in.(type) {
	case *pb.ListTasksRequest:
		for _, t := range m.tasks {
			out := out.(*pb.ListTasksResponse)
			out.Tasks = append(out.Tasks, wire.TaskToProto(t))
		}
	case *pb.ObjectRef:
		out.(*pb.Node).Spec = &pb.NodeSpec{Availability: m.availability}
	case *pb.WaitServiceRequest:
		time.Sleep(req.GetTimeout().AsDuration())
		s := wire.ServiceToProto(m.Service.Service)
		s.Status = wire.ServiceStatusToProto(m.Status)
		if time.Now().After(m.until) {
			s.Status = &pb.ServiceStatus{Converged: true}
		}
		proto.Merge(out.(*pb.Service), s)
	}
	return nil
}

// In virtual time, a state lasts for half an hour, unless its case says otherwise.
func TestOnlyAWaitWithoutProgressEnds(t *testing.T) {
	const stalled, stranded = "has made no progress for", "does not run"
	task := func(m *heldService, state model.TaskState, cause model.CauseCode, failed bool) *model.Task {
		t := model.Task{ID: "t", Slot: 1, SpecVersion: 2, Node: "n", Spec: m.Spec.Task, Desired: model.DesireRunning}
		t.Status = model.TaskStatus{State: state, Message: "why", Cause: cause.Of("")}
		if state < model.TaskAssigned {
			t.Node = ""
		}
		m.tasks = append(m.tasks, t)
		m.Status.Problems = []model.ServiceProblem{{Task: t.ID, TaskState: state, Reason: "why", Cause: cause.Of(""), Failed: failed}}
		return &m.tasks[len(m.tasks)-1]
	}
	starting := func(m *heldService) { task(m, model.TaskStarting, "", false) }
	unplaced := func(m *heldService) { task(m, model.TaskPending, model.CauseNoNode, true) }
	lost := func(m *heldService) { task(m, model.TaskRunning, model.CauseAwaitsNode, true) }
	job := func(m *heldService) {
		m.Spec.Mode = model.ReplicatedJob
		task(m, model.TaskRunning, "", false)
		m.Status.Running, m.Status.Problems = 1, nil
	}
	for name, c := range map[string]struct {
		arrange        func(*heldService)
		timeout, lasts time.Duration
		unchanged      bool
		want           string
	}{
		"no node":                 {arrange: unplaced, want: stalled},
		"no node, a longer limit": {arrange: unplaced, timeout: time.Hour},
		"a slow start":            {arrange: starting, timeout: time.Second},
		"a start without end":     {arrange: starting, lasts: 3 * time.Hour, want: stalled},
		"a long start period": {lasts: 3 * time.Hour, arrange: func(m *heldService) {
			m.Spec.Task.Health = &model.HealthCheck{TCPPort: 80, StartPeriod: 4 * time.Hour}
			starting(m)
		}},
		"a slow pull beside the old task": {timeout: time.Second, arrange: func(m *heldService) {
			task(m, model.TaskPreparing, model.CausePulling, false).Desired = model.DesireReady
		}},
		"a slow stop": {timeout: time.Second, arrange: func(m *heldService) {
			task(m, model.TaskRunning, "", false).Desired = model.DesireShutdown
		}},
		"a long delay and monitor period": {timeout: time.Second, arrange: func(m *heldService) {
			m.Update.State, m.Spec.Update.Delay, m.Spec.Update.Monitor = model.UpdateRunning, 20*time.Minute, 20*time.Minute
		}},
		"a long job":          {arrange: job},
		"a job with a limit":  {arrange: job, timeout: time.Minute, want: stalled},
		"a job without end":   {arrange: job, lasts: 3 * time.Hour, want: stalled},
		"changed, dead node":  {arrange: lost, want: stalled},
		"unchanged, the same": {arrange: lost, unchanged: true, want: stranded},
		"unchanged, and constrained to a dead node": {unchanged: true, want: stranded, arrange: func(m *heldService) {
			task(m, model.TaskOrphaned, "", false).Desired = model.DesireShutdown
			unplaced(m)
		}},
		"unchanged, but it has never run": {arrange: unplaced, unchanged: true, want: stalled},
		"unchanged, but its rollout is unfinished": {unchanged: true, want: stalled, arrange: func(m *heldService) {
			m.Update.State = model.UpdateRunning
			lost(m)
		}},
		"unchanged, but only an earlier release has run": {unchanged: true, want: stalled, arrange: func(m *heldService) {
			lost(m)
			m.Spec.Task.ForceUpdate++
			m.Update = model.UpdateStatus{State: model.UpdateCompleted, SpecVersion: 3}
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &heldService{until: time.Now().Add(max(c.lasts, 30*time.Minute))}
			m.Spec, m.Status.Desired = model.DefaultServiceSpec(), 1
			m.Spec.Replicas = 1
			c.arrange(m)
			client := Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return m, nil }, Timeout: c.timeout}
			quiet := func(string) {}
			changed := Change{Service: wire.ServiceToProto(m.Service.Service), Unchanged: c.unchanged}
			err := client.WaitForService(t.Context(), changed, Waiting{Show: quiet, End: quiet, Note: quiet})
			hasWrongOutcome := (err == nil) != (c.want == "")
			hasWrongMessage := err != nil && !strings.Contains(err.Error(), c.want)
			if hasWrongOutcome || hasWrongMessage {
				t.Errorf("%s: got %v, want %q", name, err, c.want)
			}
		})
	}
}

func TestADrainEndsIfItStallsOrIsCalledOff(t *testing.T) {
	staying := model.Task{ID: "t", Service: "s", Node: "n", Desired: model.DesireRunning}
	staying.Status.State = model.TaskRunning
	for want, m := range map[string]*heldService{
		"has made no progress for 2m0s": {availability: pb.Availability_AVAILABILITY_DRAIN, tasks: []model.Task{staying}},
		"was called off":                {availability: pb.Availability_AVAILABILITY_ACTIVE},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			client := Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return m, nil }}
			quiet := func(string) {}
			err := client.WaitForDrain(ctx, Drain{node: "n"}, Waiting{Show: quiet, End: quiet, Note: quiet})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}
