package orchestrator

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func summary(s model.ServiceStatus) string {
	out := fmt.Sprintf("%t %d/%d updated=%d nodes=%d/%d", s.Converged, s.Running, s.Desired, s.Updated, s.Answering, s.Nodes)
	for _, p := range s.Problems {
		out += fmt.Sprintf("; %s%s: %s", p.TaskName, p.NodeName, p.Reason)
		if p.Failed {
			out += "!"
		}
	}
	return out
}

func TestStatusOfTasks(t *testing.T) {
	task := func(slot uint32, version uint64, state model.TaskState, desired model.DesiredState, text ...string) model.Task {
		v := model.Task{ID: model.TaskID(fmt.Sprint(version)), ServiceName: "web", Slot: slot, SpecVersion: version, Desired: desired, Status: model.TaskStatus{State: state, At: time.Unix(int64(version), 0)}}
		if len(text) > 0 {
			v.Status.Message, v.Status.Err = text[0], text[1]
		}
		return v
	}
	run := func(slot uint32, version uint64) model.Task {
		return task(slot, version, model.TaskRunning, model.DesireRunning)
	}
	s := model.Service{SpecVersion: 2, Allocated: 2, Spec: model.ServiceSpec{Replicas: 2}}
	with := func(change func(*model.Service)) model.Service {
		s := s
		change(&s)
		return s
	}
	updating := with(func(s *model.Service) { s.Update.State = model.UpdateRunning })
	global := with(func(s *model.Service) { s.Spec.Mode, s.Spec.Replicas = model.Global, 0 })
	external := with(func(s *model.Service) { s.Spec.Mode, s.Spec.Replicas = model.External, 0 })
	for _, c := range []struct {
		what  string
		s     model.Service
		tasks []model.Task
		want  string
	}{
		{"nothing yet", s, nil, "false 0/2 updated=0 nodes=0/0"},
		{"half", s, []model.Task{run(1, 2), task(2, 2, model.TaskStarting, model.DesireRunning)}, "false 1/2 updated=1 nodes=0/0; web.2.2: the task is starting"},
		{"all", s, []model.Task{run(1, 2), run(2, 2)}, "true 2/2 updated=2 nodes=0/0"},
		{"scaled: tasks of the version before count", s, []model.Task{run(1, 1), run(2, 2)}, "true 2/2 updated=2 nodes=0/0"},
		{"one too many", s, []model.Task{run(1, 2), run(2, 2), run(3, 2)}, "false 3/2 updated=3 nodes=0/0"},
		{"one on its way out", s, []model.Task{run(1, 2), run(2, 2), task(3, 1, model.TaskRunning, model.DesireShutdown)}, "true 2/2 updated=2 nodes=0/0"},
		{"an update under way", updating, []model.Task{run(1, 1), run(2, 2)}, "false 2/2 updated=1 nodes=0/0"},
		{"an update that is not complete", updating, []model.Task{run(1, 2), run(2, 2)}, "false 2/2 updated=2 nodes=0/0"},
		{"without its addresses", with(func(s *model.Service) { s.Allocated = 1 }), []model.Task{run(1, 2), run(2, 2)}, "false 2/2 updated=2 nodes=0/0"},
		{"no node", s, []model.Task{run(1, 2), task(2, 2, model.TaskPending, model.DesireRunning, "no suitable node", "")}, "false 1/2 updated=1 nodes=0/0; web.2.2: no suitable node!"},
		{"a failed task, and one after it", s,
			[]model.Task{task(1, 2, model.TaskFailed, model.DesireShutdown, "", "exit status 1"), task(1, 2, model.TaskAssigned, model.DesireReady), run(2, 2)},
			"false 1/2 updated=1 nodes=0/0; web.1.2: exit status 1!"},
		{"failures before this update", updating, []model.Task{task(1, 1, model.TaskFailed, model.DesireShutdown, "", "exit status 1"), run(1, 2), run(2, 2)}, "false 2/2 updated=2 nodes=0/0"},
		{"a failure that is over", s, []model.Task{task(1, 2, model.TaskFailed, model.DesireShutdown, "", "exit status 1"), run(1, 2), run(2, 2)}, "true 2/2 updated=2 nodes=0/0"},
		{"paused", with(func(s *model.Service) {
			s.SpecVersion++
			s.Spec.Task.ForceUpdate++
			s.Update = model.UpdateStatus{State: model.UpdatePaused, Message: "update paused"}
		}), []model.Task{run(1, 1)}, "false 1/2 updated=0 nodes=0/0; : update paused!"},
		{"scaled up after all slots have recovered from a pause", with(func(s *model.Service) {
			s.Update = model.UpdateStatus{State: model.UpdatePaused, Message: "update paused"}
		}), []model.Task{run(1, 1)}, "false 1/2 updated=1 nodes=0/0"},
		{"global, no task made yet", global, nil, "false 0/0 updated=0 nodes=0/0; : no connected node may run it: see its constraints and the nodes' availability"},
		{"global", global, []model.Task{run(0, 1)}, "true 1/1 updated=1 nodes=0/0"},
		{"external, without its addresses", with(func(s *model.Service) { s.Spec.Mode, s.Allocated = model.External, 1 }), nil, "false 0/0 updated=0 nodes=0/0"},
		{"external", external, []model.Task{
			{Member: "s", Desired: model.DesireRunning, Status: model.TaskStatus{State: model.TaskRunning}},
			{Member: "s", Desired: model.DesireDraining, Status: model.TaskStatus{State: model.TaskRunning}},
			{Member: "s", Desired: model.DesireRunning, Status: model.TaskStatus{State: model.TaskFailed}},
		}, "true 1/1 updated=1 nodes=0/0"},
	} {
		if got := summary(Status(c.s, c.tasks, nil)); got != c.want {
			t.Errorf("%s: %s\nwant %s", c.what, got, c.want)
		}
	}
}

// TestStatusOfNodes shows which nodes answer. Those that do not report the reason if it concerns the service.
func TestStatusOfNodes(t *testing.T) {
	service := func(ports ...model.PortSpec) model.Service {
		return model.Service{Meta: model.Meta{Updated: 5}, Ports: ports, Spec: model.ServiceSpec{Name: "web", Replicas: 1, Ports: ports}}
	}
	port := model.PortSpec{Published: 80, Target: 80}
	node := func(name string, applied uint64, failures ...model.PartFailure) model.Node {
		return model.Node{ID: model.NodeID(name), Spec: model.NodeSpec{Name: name}, Status: model.NodeStatus{State: model.NodeReady}, Applied: applied, Failures: failures}
	}
	refused := model.PartFailure{Part: model.PartPorts, Why: "refused"}
	dropped := model.PartFailure{Part: model.PartFirewall, Why: "chain f drops it"}
	noNetworks := model.PartFailure{Part: model.PartNetworks, Why: "no files"}
	held := node("n2", 7)
	held.Degraded = []model.DegradedPort{{Published: 80, Why: "port 80 is held"}, {Published: 81, Why: "port 81 is held"}}
	resolved := node("n2", 7)
	resolved.Degraded = []model.DegradedPort{{Published: 80, HostIP: netip.MustParseAddr("127.0.0.53"), Why: "port 80 is held"}}
	down := node("n2", 0)
	down.Status.State = model.NodeDown
	tasks := []model.Task{
		{ID: "0123456789abcdef", ServiceName: "web", Slot: 1, Node: "n1", Balanced: 7, Desired: model.DesireRunning, Status: model.TaskStatus{State: model.TaskRunning}},
		{ServiceName: "web", Slot: 1, Balanced: 9, Desired: model.DesireShutdown, Status: model.TaskStatus{State: model.TaskShutdown}},
	}
	for _, c := range []struct {
		what  string
		s     model.Service
		nodes []model.Node
		want  string
	}{
		{"all answer", service(port), []model.Node{node("n1", 7), node("n2", 8, refused), down}, "true 1/1 updated=1 nodes=2/2"},
		{"one is slow", service(port), []model.Node{node("n1", 7), node("n2", 6)}, "false 1/1 updated=1 nodes=1/2; n2: the node has not applied the service yet"},
		{"one is refused", service(port), []model.Node{node("n1", 6, refused), node("n2", 7)}, "false 1/1 updated=1 nodes=1/2; n1: its published ports are not fully applied: refused!"},
		{"nothing is published", service(), []model.Node{node("n1", 6, refused)}, "false 1/1 updated=1 nodes=0/1; n1: the node has not applied the service yet"},
		{"its own sandbox, and another", service(), []model.Node{node("n1", 6, model.PartFailure{Part: "sandbox web.1.0123456789ab", Why: "busy"}, model.PartFailure{Part: "sandbox db.1.x", Why: "busy"})},
			"false 1/1 updated=1 nodes=0/1; n1: sandbox web.1.0123456789ab is not applied: busy!"},
		{"networks, with and without a task", service(), []model.Node{node("n1", 6, noNetworks), node("n2", 6, noNetworks)},
			"false 1/1 updated=1 nodes=0/2; n1: networks are not fully applied: no files!; n2: the node has not applied the service yet"},
		{"a held port", service(port), []model.Node{node("n1", 7), held}, "true 1/1 updated=1 nodes=1/2; n2: port 80 is held: it is not published there!"},
		{"held on all nodes", service(port), []model.Node{held, down}, "false 1/1 updated=1 nodes=0/1; n2: port 80 is held: it is not published there!"},
		{"held only on loopback", service(port), []model.Node{resolved}, "true 1/1 updated=1 nodes=1/1; n2: port 80 is held: it is not published there!"},
		{"another firewall", service(port), []model.Node{node("n1", 7, dropped)}, "true 1/1 updated=1 nodes=0/1; n1: another firewall is in the way of published ports: chain f drops it!"},
		{"another firewall, no ports", service(), []model.Node{node("n1", 7, dropped)}, "true 1/1 updated=1 nodes=1/1"},
	} {
		if got := summary(Status(c.s, tasks, c.nodes)); got != c.want {
			t.Errorf("%s: %s\nwant %s", c.what, got, c.want)
		}
	}
}
