package orchestrator

import (
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
)

func summary(s swarmnet.ServiceStatus) string {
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
	task := func(slot uint32, version uint64, state swarmnet.TaskState, desired swarmnet.DesiredState, text ...string) swarmnet.Task {
		v := swarmnet.Task{ID: swarmnet.TaskID(fmt.Sprint(version)), ServiceName: "web", Slot: slot, SpecVersion: version, Desired: desired, Status: swarmnet.TaskStatus{State: state, At: time.Unix(int64(version), 0)}}
		if len(text) > 0 {
			v.Status.Message, v.Status.Err = text[0], text[1]
		}
		return v
	}
	run := func(slot uint32, version uint64) swarmnet.Task {
		return task(slot, version, swarmnet.TaskRunning, swarmnet.DesireRunning)
	}
	s := swarmnet.Service{SpecVersion: 2, Allocated: 2, Spec: swarmnet.ServiceSpec{Replicas: 2}}
	with := func(change func(*swarmnet.Service)) swarmnet.Service {
		s := s
		change(&s)
		return s
	}
	updating := with(func(s *swarmnet.Service) { s.Update.State = swarmnet.UpdateRunning })
	global := with(func(s *swarmnet.Service) { s.Spec.Mode, s.Spec.Replicas = swarmnet.Global, 0 })
	external := with(func(s *swarmnet.Service) { s.Spec.Mode, s.Spec.Replicas = swarmnet.External, 0 })
	for _, c := range []struct {
		what  string
		s     swarmnet.Service
		tasks []swarmnet.Task
		want  string
	}{
		{"nothing yet", s, nil, "false 0/2 updated=0 nodes=0/0"},
		{"half", s, []swarmnet.Task{run(1, 2), task(2, 2, swarmnet.TaskStarting, swarmnet.DesireRunning)}, "false 1/2 updated=1 nodes=0/0; web.2.2: the task is starting"},
		{"all", s, []swarmnet.Task{run(1, 2), run(2, 2)}, "true 2/2 updated=2 nodes=0/0"},
		{"scaled: tasks of the version before count", s, []swarmnet.Task{run(1, 1), run(2, 2)}, "true 2/2 updated=2 nodes=0/0"},
		{"one too many", s, []swarmnet.Task{run(1, 2), run(2, 2), run(3, 2)}, "false 3/2 updated=3 nodes=0/0"},
		{"one on its way out", s, []swarmnet.Task{run(1, 2), run(2, 2), task(3, 1, swarmnet.TaskRunning, swarmnet.DesireShutdown)}, "true 2/2 updated=2 nodes=0/0"},
		{"an update under way", updating, []swarmnet.Task{run(1, 1), run(2, 2)}, "false 2/2 updated=1 nodes=0/0"},
		{"an update that is not complete", updating, []swarmnet.Task{run(1, 2), run(2, 2)}, "false 2/2 updated=2 nodes=0/0"},
		{"without its addresses", with(func(s *swarmnet.Service) { s.Allocated = 1 }), []swarmnet.Task{run(1, 2), run(2, 2)}, "false 2/2 updated=2 nodes=0/0"},
		{"no node", s, []swarmnet.Task{run(1, 2), task(2, 2, swarmnet.TaskPending, swarmnet.DesireRunning, "no suitable node", "")}, "false 1/2 updated=1 nodes=0/0; web.2.2: no suitable node!"},
		{"a failed task, and one after it", s,
			[]swarmnet.Task{task(1, 2, swarmnet.TaskFailed, swarmnet.DesireShutdown, "", "exit status 1"), task(1, 2, swarmnet.TaskAssigned, swarmnet.DesireReady), run(2, 2)},
			"false 1/2 updated=1 nodes=0/0; web.1.2: exit status 1!"},
		{"failures before this update", updating, []swarmnet.Task{task(1, 1, swarmnet.TaskFailed, swarmnet.DesireShutdown, "", "exit status 1"), run(1, 2), run(2, 2)}, "false 2/2 updated=2 nodes=0/0"},
		{"a failure that is over", s, []swarmnet.Task{task(1, 2, swarmnet.TaskFailed, swarmnet.DesireShutdown, "", "exit status 1"), run(1, 2), run(2, 2)}, "true 2/2 updated=2 nodes=0/0"},
		{"paused", with(func(s *swarmnet.Service) {
			s.SpecVersion++
			s.Spec.Task.ForceUpdate++
			s.Update = swarmnet.UpdateStatus{State: swarmnet.UpdatePaused, Message: "update paused"}
		}), []swarmnet.Task{run(1, 1)}, "false 1/2 updated=0 nodes=0/0; : update paused!"},
		{"scaled up after all slots have recovered from a pause", with(func(s *swarmnet.Service) {
			s.Update = swarmnet.UpdateStatus{State: swarmnet.UpdatePaused, Message: "update paused"}
		}), []swarmnet.Task{run(1, 1)}, "false 1/2 updated=1 nodes=0/0"},
		{"global, no task made yet", global, nil, "false 0/0 updated=0 nodes=0/0; : no connected node may run it: see its constraints and the nodes' availability"},
		{"global", global, []swarmnet.Task{run(0, 1)}, "true 1/1 updated=1 nodes=0/0"},
		{"external, without its addresses", with(func(s *swarmnet.Service) { s.Spec.Mode, s.Allocated = swarmnet.External, 1 }), nil, "false 0/0 updated=0 nodes=0/0"},
		{"external", external, []swarmnet.Task{
			{Member: "s", Desired: swarmnet.DesireRunning, Status: swarmnet.TaskStatus{State: swarmnet.TaskRunning}},
			{Member: "s", Desired: swarmnet.DesireDraining, Status: swarmnet.TaskStatus{State: swarmnet.TaskRunning}},
			{Member: "s", Desired: swarmnet.DesireRunning, Status: swarmnet.TaskStatus{State: swarmnet.TaskFailed}},
		}, "true 1/1 updated=1 nodes=0/0"},
	} {
		if got := summary(Status(c.s, c.tasks, nil)); got != c.want {
			t.Errorf("%s: %s\nwant %s", c.what, got, c.want)
		}
	}
}

// TestStatusOfNodes shows which nodes answer. Those that do not report the reason if it concerns the service.
func TestStatusOfNodes(t *testing.T) {
	service := func(ports ...swarmnet.PortSpec) swarmnet.Service {
		return swarmnet.Service{Meta: swarmnet.Meta{Updated: 5}, Ports: ports, Spec: swarmnet.ServiceSpec{Name: "web", Replicas: 1, Ports: ports}}
	}
	port := swarmnet.PortSpec{Published: 80, Target: 80}
	node := func(name string, applied uint64, failures ...swarmnet.PartFailure) swarmnet.Node {
		return swarmnet.Node{ID: swarmnet.NodeID(name), Spec: swarmnet.NodeSpec{Name: name}, Status: swarmnet.NodeStatus{State: swarmnet.NodeReady}, Applied: applied, Failures: failures}
	}
	refused := swarmnet.PartFailure{Part: swarmnet.PartPorts, Why: "refused"}
	dropped := swarmnet.PartFailure{Part: swarmnet.PartFirewall, Why: "chain f drops it"}
	noNetworks := swarmnet.PartFailure{Part: swarmnet.PartNetworks, Why: "no files"}
	held := node("n2", 7)
	held.Degraded = []swarmnet.DegradedPort{{Published: 80, Why: "port 80 is held"}, {Published: 81, Why: "port 81 is held"}}
	down := node("n2", 0)
	down.Status.State = swarmnet.NodeDown
	tasks := []swarmnet.Task{
		{ID: "0123456789abcdef", ServiceName: "web", Slot: 1, Node: "n1", Balanced: 7, Desired: swarmnet.DesireRunning, Status: swarmnet.TaskStatus{State: swarmnet.TaskRunning}},
		{ServiceName: "web", Slot: 1, Balanced: 9, Desired: swarmnet.DesireShutdown, Status: swarmnet.TaskStatus{State: swarmnet.TaskShutdown}},
	}
	for _, c := range []struct {
		what  string
		s     swarmnet.Service
		nodes []swarmnet.Node
		want  string
	}{
		{"all answer", service(port), []swarmnet.Node{node("n1", 7), node("n2", 8, refused), down}, "true 1/1 updated=1 nodes=2/2"},
		{"one is slow", service(port), []swarmnet.Node{node("n1", 7), node("n2", 6)}, "false 1/1 updated=1 nodes=1/2; n2: the node has not applied the service yet"},
		{"one is refused", service(port), []swarmnet.Node{node("n1", 6, refused), node("n2", 7)}, "false 1/1 updated=1 nodes=1/2; n1: its published ports are not fully applied: refused!"},
		{"nothing is published", service(), []swarmnet.Node{node("n1", 6, refused)}, "false 1/1 updated=1 nodes=0/1; n1: the node has not applied the service yet"},
		{"its own sandbox, and another", service(), []swarmnet.Node{node("n1", 6, swarmnet.PartFailure{Part: "sandbox web.1.0123456789ab", Why: "busy"}, swarmnet.PartFailure{Part: "sandbox db.1.x", Why: "busy"})},
			"false 1/1 updated=1 nodes=0/1; n1: sandbox web.1.0123456789ab is not applied: busy!"},
		{"networks, with and without a task", service(), []swarmnet.Node{node("n1", 6, noNetworks), node("n2", 6, noNetworks)},
			"false 1/1 updated=1 nodes=0/2; n1: networks are not fully applied: no files!; n2: the node has not applied the service yet"},
		{"a held port", service(port), []swarmnet.Node{held}, "true 1/1 updated=1 nodes=0/1; n2: port 80 is held: it is not published there!"},
		{"another firewall", service(port), []swarmnet.Node{node("n1", 7, dropped)}, "true 1/1 updated=1 nodes=0/1; n1: another firewall is in the way of published ports: chain f drops it!"},
		{"another firewall, no ports", service(), []swarmnet.Node{node("n1", 7, dropped)}, "true 1/1 updated=1 nodes=1/1"},
	} {
		if got := summary(Status(c.s, tasks, c.nodes)); got != c.want {
			t.Errorf("%s: %s\nwant %s", c.what, got, c.want)
		}
	}
}
