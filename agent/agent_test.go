package agent

import (
	"errors"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// assignments returns a set with one network and the given tasks. Each has one endpoint.
func assignments(revision uint64, tasks ...model.Task) model.AssignmentSet {
	set := model.EmptyAssignmentSet()
	set.Revision, set.Self = revision, "n1"
	set.Cluster = model.ClusterView{ID: "c1", DataPathPort: 4789}
	set.Nodes["n1"] = model.Node{ID: "n1", Index: 1, Description: model.NodeDescription{Hostname: "n1", VTEP: netip.MustParseAddr("192.0.2.1")}}
	subnet := model.Subnet{Prefix: netip.MustParsePrefix("10.0.1.0/24"), Gateway: netip.MustParseAddr("10.0.1.1")}
	set.Networks["app"] = model.Network{ID: "app", Spec: model.NetworkSpec{Name: "app", Driver: model.DriverOverlay}, VNI: 4097, Subnets: []model.Subnet{subnet}}
	for i, t := range tasks {
		addr := netip.AddrFrom4([4]byte{10, 0, 1, byte(10 + i)})
		t.ServiceName, t.Node, t.Slot = "web", "n1", uint32(i+1)
		t.Networks = []model.NetworkAttachment{{Network: "app"}}
		set.Tasks[t.ID] = t
		set.Endpoints[model.EndpointID(t.ID+"e")] = model.PeerEndpoint{
			Endpoint: model.Endpoint{
				ID: model.EndpointID(t.ID + "e"), Network: "app", Task: t.ID, Node: "n1", DefaultRoute: true,
				MAC: model.MACFor(addr), Addrs: []netip.Prefix{netip.PrefixFrom(addr, 24)},
			},
			Desired: t.Desired,
		}
	}
	return set
}

func want(id model.TaskID, d model.DesiredState, told model.TaskState) model.Task {
	return model.Task{ID: id, Desired: d, Status: model.TaskStatus{State: told}}
}

// A node binds each published port, so a large range can use up its files for a while.
func TestNamesResolveAfterALackOfFiles(t *testing.T) {
	h, b := newHost(), newBoss(t)
	h.socketErr = syscall.EMFILE
	startAgent(t, h, t.TempDir(), b.addr)
	b.sets <- assignments(1, want("t1", model.DesireRunning, model.TaskAssigned))
	testwait.Until(t, "the task runs", func() bool { return b.last("t1").State == model.TaskRunning })
	testwait.Until(t, "no file is left", func() bool { h.mu.Lock(); defer h.mu.Unlock(); return h.socketsRefused })
	h.do("", func() { h.socketErr = nil })
	testwait.Until(t, "names resolve", func() bool { h.mu.Lock(); defer h.mu.Unlock(); return h.attached["t1"] })
}

func TestLifeOfATask(t *testing.T) {
	h, b := newHost(), newBoss(t)
	startAgent(t, h, t.TempDir(), b.addr)
	b.sets <- assignments(1, want("t1", model.DesireRunning, model.TaskAssigned))
	testwait.Until(t, "the task runs", func() bool { return b.last("t1").State == model.TaskRunning })
	testwait.Until(t, "the set is acknowledged", func() bool { b.mu.Lock(); defer b.mu.Unlock(); return b.applied == 1 })
	testwait.Until(t, "names resolve", func() bool { h.mu.Lock(); defer h.mu.Unlock(); return h.attached["t1"] })

	b.sets <- assignments(2, want("t1", model.DesireShutdown, model.TaskRunning))
	testwait.Until(t, "the task is shut down", func() bool { return b.last("t1").State == model.TaskShutdown })
	testwait.Until(t, "the sandbox is gone", func() bool { return strings.Contains(h.did(), "delete t1") })

	b.sets <- assignments(3)
	testwait.Until(t, "the task is forgotten", func() bool { return strings.Contains(h.did(), "forget t1") })
	// The row keeps saying that the task drains, for nodes that have not heard of its end yet.
	steps := []string{"make t1", "gossip t1e 1", "start t1", "gossip t1e 2", "gossip t1e 3", "stop t1", "delete t1", "gossip t1e 3", "forget t1"}
	if got := h.did(); !strings.HasPrefix(got, strings.Join(steps, "\n")) {
		t.Errorf("what was done:\n%s\nwant:\n%s", got, strings.Join(steps, "\n"))
	}
	var states []string
	b.mu.Lock()
	for _, s := range b.told["t1"] {
		states = append(states, s.State.String())
	}
	b.mu.Unlock()
	// Consecutive reports may be merged.
	if got := strings.Join(states, " "); !strings.HasSuffix(got, "running shutdown") {
		t.Errorf("reported %s", got)
	}
}

func TestRestartedAgentTouchesNothing(t *testing.T) {
	h, b := newHost(), newBoss(t)
	dir := t.TempDir()
	_, stop := startAgent(t, h, dir, b.addr)
	b.sets <- assignments(1, want("t1", model.DesireRunning, model.TaskAssigned))
	testwait.Until(t, "the task runs", func() bool { return b.last("t1").State == model.TaskRunning })
	stop()
	before := h.did()

	// No manager answers. There is also a task that the assignments on disk do not have.
	h.do("", func() { h.workloads["t2"] = executor.Status{ID: "t2", Phase: executor.Running} })
	a, stop := startAgent(t, h, dir)
	testwait.Until(t, "the endpoint is published again", func() bool { return strings.Count(h.did(), "gossip t1e 2") == 2 })
	testwait.Until(t, "all is in force", func() bool { return a.Status().Mesh.IsApplied() })
	stop()
	if got := strings.TrimPrefix(h.did(), before); got != "\ngossip t1e 2" {
		t.Errorf("a restart did%s", got)
	}
	if h.workloads["t1"].Phase != executor.Running || h.workloads["t2"].Phase != executor.Running {
		t.Errorf("workloads %+v", h.workloads)
	}

	// Now a manager answers. It is a new one, because the stream of the first agent could still take the set.
	b = newBoss(t)
	startAgent(t, h, dir, b.addr)
	b.sets <- assignments(2, want("t1", model.DesireRunning, model.TaskRunning))
	testwait.Until(t, "the unknown task is gone", func() bool { return strings.Contains(h.did(), "forget t2") })
	if strings.Contains(h.did(), "forget t1") {
		t.Error("the known one, too")
	}
}

func TestRebootIsReported(t *testing.T) {
	h, b := newHost(), newBoss(t)
	startAgent(t, h, t.TempDir(), b.addr)
	b.sets <- assignments(1, want("t1", model.DesireRunning, model.TaskRunning))
	testwait.Until(t, "the task has failed", func() bool { return b.last("t1").State == model.TaskFailed })
	if st := b.last("t1"); st.Err != "node restarted" || strings.Contains(h.did(), "start") {
		t.Errorf("told %+v, did %s", st, h.did())
	}
}

// A backup may be from the moment when a task was starting.
func TestRestoredManagersHearThatATaskRuns(t *testing.T) {
	h, b := newHost(), newBoss(t)
	startAgent(t, h, t.TempDir(), b.addr)
	backup := func(epoch uint64) model.AssignmentSet {
		set := assignments(epoch, want("t1", model.DesireRunning, model.TaskAssigned))
		set.Cluster.Epoch = epoch
		return set
	}
	b.sets <- backup(1)
	testwait.Until(t, "the task runs", func() bool { return b.last("t1").State == model.TaskRunning })
	b.mu.Lock()
	clear(b.told)
	b.mu.Unlock()
	b.sets <- backup(2)
	testwait.Until(t, "that is reported again", func() bool { return b.last("t1").State == model.TaskRunning })
}

func TestSandboxThatCannotBeMade(t *testing.T) {
	h, b := newHost(), newBoss(t)
	h.broken = errors.New("no buffer space available")
	startAgent(t, h, t.TempDir(), b.addr)
	b.sets <- assignments(1, want("t1", model.DesireRunning, model.TaskAssigned))
	testwait.Until(t, "the reason is told", func() bool { return b.last("t1").Err == "no buffer space available" })
	if st := b.last("t1").State; st != model.TaskPreparing {
		t.Errorf("state %s", st)
	}
	h.do("", func() { h.broken = nil })
	testwait.Until(t, "the task runs", func() bool { return b.last("t1").State == model.TaskRunning })
}

func TestLastingFaultBeforeTheSandboxRejectsTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.fabricErr = errors.New("invalid MTU")
		b := newBossFor(t, h)
		a, _ := startAgent(t, h, t.TempDir(), b.addr)
		if a.AwaitUsable(t.Context()) == nil {
			t.Error("the agent is usable without assignments")
		}
		set := assignments(1, want("t1", model.DesireRunning, model.TaskAssigned),
			want("t2", model.DesireRunning, model.TaskAssigned))
		delete(set.Endpoints, "t2e")
		b.sets <- set
		time.Sleep(time.Minute)
		for id, why := range map[model.TaskID]error{"t1": h.fabricErr, "t2": errNoEndpoint} {
			if st := b.last(id); st.State != model.TaskRejected || st.Err != why.Error() {
				t.Errorf("%s: %+v", id, st)
			}
		}
	})
}

func TestTaskThatEnds(t *testing.T) {
	h, b := newHost(), newBoss(t)
	startAgent(t, h, t.TempDir(), b.addr)
	b.sets <- assignments(1, want("t1", model.DesireRunning, model.TaskAssigned), want("t2", model.DesireRunning, model.TaskAssigned))
	testwait.Until(t, "both run", func() bool {
		return b.last("t1").State == model.TaskRunning && b.last("t2").State == model.TaskRunning
	})
	fakeExecutor{h}.set("t1", "", func(st *executor.Status) { st.Phase, st.ExitCode = executor.Ended, 3 })
	testwait.Until(t, "the failure is told", func() bool { return b.last("t1").State == model.TaskFailed && b.last("t1").ExitCode == 3 })
	row := func() (gossip.EndpointState, bool) {
		h.mu.Lock()
		defer h.mu.Unlock()
		st, there := h.rows["t1e"]
		return st, there
	}
	testwait.Until(t, "its endpoint takes no connections, whatever the managers know", func() bool { st, _ := row(); return st == gossip.EndpointDraining })
	b.sets <- assignments(2, want("t1", model.DesireRunning, model.TaskFailed), want("t2", model.DesireRunning, model.TaskRunning))
	testwait.Until(t, "its endpoint is withdrawn", func() bool { _, there := row(); return !there })
	h.mu.Lock()
	if h.rows["t2e"] != gossip.EndpointReady {
		t.Errorf("the other task: %v", h.rows["t2e"])
	}
	h.mu.Unlock()
}

// Tasks do not wait for each other.
func TestManyTasksAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		b := newBossFor(t, h)
		startAgent(t, h, t.TempDir(), b.addr)
		var tasks []model.Task
		for i := range 100 {
			tasks = append(tasks, want(model.TaskID("t"+string(rune('a'+i/10))+string(rune('a'+i%10))), model.DesireRunning, model.TaskAssigned))
		}
		began := time.Now()
		b.sets <- assignments(1, tasks...)
		for _, task := range tasks {
			testwait.Until(t, "all run", func() bool { return b.last(task.ID).State == model.TaskRunning })
		}
		if d := time.Since(began); d > time.Second {
			t.Errorf("it took %s of virtual time", d)
		}
	})
}
