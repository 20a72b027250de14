package manager

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestCrashLoopFlushesNoNews fills the ring many times after some events that users must still find, each once.
func TestCrashLoopFlushesNoNews(t *testing.T) {
	a := newAlone(t, newRing[state.Event](16, 1<<20, 0))
	node := derived[model.NodeID]("n1")
	a.apply(t, state.CreateNode{Node: model.Node{ID: node, Spec: model.NodeSpec{Name: "n1"}}},
		state.OpenSession{Node: node, Manager: node, NewEpoch: true})
	for _, why := range []string{"9 MB free", "8 MB free"} {
		a.apply(t, state.ReportPorts{Node: node, Epoch: 1, Failures: []model.PartFailure{{Part: "disk", Why: why}}})
	}
	a.apply(t, state.ReportPorts{Node: node, Epoch: 1})
	spec := model.ServiceSpec{Name: "s", Replicas: 1, Task: model.TaskSpec{Command: []string{"a"}}}
	a.apply(t, state.CreateService{Service: model.Service{ID: derived[model.ServiceID]("s"), Spec: spec}})
	next := func() model.TaskID {
		a.now = a.now.Add(time.Second)
		a.apply(t, planner.Plan(a.newest, a.now)...)
		tasks := slices.Collect(a.newest.Tasks())
		return tasks[slices.IndexFunc(tasks, model.Task.Wanted)].ID
	}
	id := next()
	a.apply(t, state.SetDesired{Task: id, Desired: model.DesireShutdown, Note: "a note"},
		state.UpdateTaskStatus{Task: id, Node: node, Status: model.TaskStatus{State: model.TaskShutdown}})
	want := []string{
		"ready", "problem with disk: 9 MB free", "problem with disk cleared", "stopped on n1: a note",
	}
	for range 50 {
		unhealthy := model.TaskStatus{State: model.TaskFailed, Err: "unhealthy", ExitCode: 143}
		a.apply(t, state.UpdateTaskStatus{Task: next(), Node: node, Status: unhealthy})
		want = append(want, "failed on n1: exit status 143; unhealthy")
	}

	var got []string
	req := &pb.EventsRequest{SinceTime: &timestamppb.Timestamp{}, Until: timestamppb.Now(), BriefPast: true}
	err := a.control.Events(req, &cutStream{ctx: t.Context(), send: func(e *pb.Event) error {
		if e.GetAction() != "create" {
			got = append(got, e.GetSummary())
		}
		return nil
	}})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%v:\n%s", err, strings.Join(got, "\n"))
	}
}
