package manager

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestWaitService waits for a service without a node, until a node has joined, and until the service is removed.
func TestWaitService(t *testing.T) {
	a := newAlone(t, nil)
	id, node := derived[model.ServiceID]("web"), derived[model.NodeID]("n1")
	a.apply(t, state.CreateService{Service: model.Service{ID: id, Spec: model.ServiceSpec{Name: "web", Replicas: 1, Task: model.TaskSpec{Command: []string{"a"}}}}})
	plan := func() { a.apply(t, planner.Plan(a.newest, a.now)...) }
	plan()
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	for _, c := range []struct {
		what    string
		ctx     context.Context
		timeout *durationpb.Duration
	}{{"timeout 0", t.Context(), durationpb.New(0)}, {"the deadline of the call", short, nil}} {
		s, err := a.control.WaitService(c.ctx, &pb.WaitServiceRequest{Ref: "web", Timeout: c.timeout})
		p := s.GetStatus().GetProblems()
		if err != nil || s.GetStatus().GetConverged() || len(p) != 1 || !strings.HasPrefix(p[0].GetReason(), "no suitable node") || !strings.HasPrefix(p[0].GetTaskName(), "web.1.") {
			t.Fatalf("%s: %v, %v", c.what, s.GetStatus(), err)
		}
	}
	type answer struct {
		s   *pb.Service
		err error
	}
	wait := func() chan answer {
		done := make(chan answer, 1)
		go func() {
			s, err := a.control.WaitService(t.Context(), &pb.WaitServiceRequest{Ref: "web"})
			done <- answer{s, err}
		}()
		return done
	}
	done := wait()
	a.apply(t, state.CreateNode{Node: model.Node{ID: node, Spec: model.NodeSpec{Name: "n1"}}}, state.OpenSession{Node: node, Manager: node, NewEpoch: true})
	plan()
	for task := range a.newest.Tasks() {
		a.apply(t, state.UpdateTaskStatus{Task: task.ID, Node: node, Status: model.TaskStatus{State: model.TaskRunning, At: a.now}})
	}
	select {
	case r := <-done:
		t.Fatalf("the node has not applied the service, and the answer is %v, %v", r.s.GetStatus(), r.err)
	default:
	}
	a.apply(t, state.Acknowledge{Node: node, Epoch: 1, Revision: a.newest.Revision()})
	if r := <-done; r.err != nil || !r.s.GetStatus().GetConverged() || r.s.GetStatus().GetRunning() != 1 || r.s.GetStatus().GetAnswering() != 1 {
		t.Fatalf("%v, %v", r.s.GetStatus(), r.err)
	}
	a.apply(t, state.CloseSession{Node: node, Epoch: 1, Manager: node}, state.UpdateService{ID: id, Spec: model.ServiceSpec{Name: "web", Replicas: 2, Task: model.TaskSpec{Command: []string{"a"}}}})
	done = wait()
	a.apply(t, state.RemoveService{ID: id})
	if r := <-done; status.Code(r.err) != codes.NotFound {
		t.Errorf("a removed service: %v, %v", r.s, r.err)
	}
}

// A caller that shows progress gets each new status, and waits for one even if the service has converged.
func TestWaitServiceReturnsWhenTheStatusIsNotTheSeenOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAlone(t, nil)
		id := derived[model.ServiceID]("web")
		spec := model.ServiceSpec{Name: "web", Task: model.TaskSpec{Command: []string{"a"}}}
		a.apply(t, state.CreateService{Service: model.Service{ID: id, Spec: spec}})
		a.apply(t, planner.Plan(a.newest, a.now)...)
		first, err := a.control.WaitService(t.Context(), &pb.WaitServiceRequest{Ref: "web"})
		if err != nil || !first.GetStatus().GetConverged() {
			t.Fatalf("a service without replicas: %v, %v", first.GetStatus(), err)
		}
		answers := make(chan *pb.Service, 1)
		go func() {
			s, _ := a.control.WaitService(t.Context(), &pb.WaitServiceRequest{Ref: "web", Seen: first.GetStatus()})
			answers <- s
		}()
		time.Sleep(time.Minute)
		if len(answers) > 0 {
			t.Fatal("the call has returned without news")
		}
		spec.Replicas = 2
		a.apply(t, state.UpdateService{ID: id, Spec: spec})
		if st := (<-answers).GetStatus(); st.GetConverged() || st.GetDesired() != 2 {
			t.Errorf("the status after scaling is %v", st)
		}
	})
}
