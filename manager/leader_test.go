package manager

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// racingCluster has a manager on which a test commits changes between the view of a plan and one of its entries.
type racingCluster struct {
	*running
	t    *testing.T
	race atomic.Pointer[func(entry []state.Command)]
}

func newRacingCluster(t *testing.T) *racingCluster {
	t.Parallel()
	c := &racingCluster{t: t}
	c.running = initFrom(t, time.Minute, time.Second, Config{beforePlanEntry: func(entry []state.Command) {
		if race := c.race.Load(); race != nil {
			(*race)(entry)
		}
	}})
	return c
}

// raceOnce commits a command just before the next entry that matches. It returns a function that waits until a plan has
// been refused since.
func (c *racingCluster) raceOnce(matches func(entry []state.Command) bool, cmd state.Command) (awaitRefusal func()) {
	var refusedThen atomic.Pointer[uint64]
	refused := &c.replica.counters.plansRefused
	c.race.Store(new(func(entry []state.Command) {
		if matches(entry) {
			c.race.Store(nil)
			c.do(cmd)
			refusedThen.Store(new(refused.Load()))
		}
	}))
	return func() {
		c.t.Helper()
		testwait.Until(c.t, "the plan is refused", func() bool {
			then := refusedThen.Load()
			return then != nil && refused.Load() > *then
		})
	}
}

// do commits a command. The leader's goroutine calls it, too.
func (c *racingCluster) do(cmd state.Command) {
	results, err := c.Propose(c.t.Context(), "test", cmd)
	if err != nil || results[0].Err != nil {
		c.t.Errorf("%T: %v, %v", cmd, err, results)
	}
}

// addNode adds a node without an agent, and returns the command that opens its session.
func (c *racingCluster) addNode(name string) state.OpenSession {
	id := model.NodeID(model.DeriveID(name))
	open := state.OpenSession{Node: id, Manager: id}
	open.Description = model.NodeDescription{Hostname: name, FeatureLevel: version.FeatureLevel}
	c.do(state.CreateNode{Node: model.Node{ID: id}})
	c.do(open)
	return open
}

// createNetwork creates a network with room for many tasks, and waits for its allocation.
func (c *racingCluster) createNetwork() model.Network {
	n := model.Network{ID: model.NetworkID(model.DeriveID("app"))}
	subnet := model.IPAMConfig{Subnet: netip.MustParsePrefix("10.200.0.0/16")}
	n.Spec = model.NetworkSpec{Name: "app", Driver: model.DriverOverlay, IPAM: []model.IPAMConfig{subnet}}
	c.do(state.CreateNetwork{Network: n})
	testwait.Until(c.t, "the network is allocated", func() bool {
		n, _ = c.View().Network(n.ID)
		return n.Allocated()
	})
	return n
}

func (c *racingCluster) createService(name string, replicas uint32, networks ...model.NetworkAttachment) model.Service {
	v := model.Service{ID: model.ServiceID(model.DeriveID(name)), Spec: model.ServiceSpec{Name: name, Replicas: replicas}}
	v.Spec.Update = model.UpdateConfig{FailureAction: model.FailureRollback, Order: model.StartFirst}
	v.Spec.Task.Command = []string{"first"}
	v.Spec.Networks = networks
	c.do(state.CreateService{Service: v})
	return v
}

// awaitTasks waits until a service has exactly count tasks with a command that are assigned, and returns them.
func (c *racingCluster) awaitTasks(v model.Service, command string, count int) (tasks []model.Task) {
	c.t.Helper()
	testwait.Until(c.t, "the tasks have a node", func() bool {
		tasks = slices.DeleteFunc(slices.Collect(c.View().TasksByService(v.ID)), func(t model.Task) bool {
			return !t.Wanted() || t.Spec.Command[0] != command || t.Status.State != model.TaskAssigned
		})
		return len(tasks) == count
	})
	return tasks
}

func setCommand(v model.Service, command string) state.Command {
	v.Spec.Task.Command = []string{command}
	return state.UpdateService{ID: v.ID, Spec: v.Spec}
}

func reportState(t model.Task, st model.TaskState) state.Command {
	return state.UpdateTaskStatus{Task: t.ID, Node: t.Node, Status: model.TaskStatus{State: st, At: time.Now()}}
}

func hasCommand[T state.Command](cmds []state.Command) bool {
	return slices.ContainsFunc(cmds, func(c state.Command) bool {
		_, ok := c.(T)
		return ok
	})
}

func TestRollbackDoesNotUndoALaterUpdate(t *testing.T) {
	c := newRacingCluster(t)
	c.addNode("w1")
	web := c.createService("web", 1)
	c.do(reportState(c.awaitTasks(web, "first", 1)[0], model.TaskRunning))
	c.do(setCommand(web, "broken"))
	broken := c.awaitTasks(web, "broken", 1)[0]

	awaitRefusal := c.raceOnce(hasCommand[state.RollbackService], setCommand(web, "fixed"))
	c.do(reportState(broken, model.TaskFailed))
	awaitRefusal()
	c.awaitTasks(web, "fixed", 1)
	if v, _ := c.View().Service(web.ID); v.Spec.Task.Command[0] != "fixed" || v.Update.State != model.UpdateRunning {
		t.Errorf("the service has the command %q, and its update is %s", v.Spec.Task.Command, v.Update.State)
	}
}

func TestNodeThatComesBackRefusesTheWholePlan(t *testing.T) {
	c := newRacingCluster(t)
	open := c.addNode("w1")
	app := c.createNetwork()
	app.Spec.Attachable = true
	c.do(state.UpdateNetwork{ID: app.ID, Version: app.Meta.Updated, Spec: app.Spec}) // w1 never acknowledges that

	goesOnWithoutNode := func(entry []state.Command) bool {
		return hasCommand[state.MarkNodeDown](entry) && hasCommand[state.AdvanceNetwork](entry)
	}
	awaitRefusal := c.raceOnce(goesOnWithoutNode, open)
	c.do(state.CloseSession{Node: open.Node, Manager: open.Manager})
	awaitRefusal()
	if n, _ := c.View().Network(app.ID); !n.Changing {
		t.Error("the network's change has not waited for the node")
	}
}

func TestLargePlanEndsAtItsFirstRefusedEntry(t *testing.T) {
	const replicas = planner.EntryCommands * 5 / 2
	c := newRacingCluster(t)
	c.addNode("w1")
	app := model.NetworkAttachment{Network: c.createNetwork().ID}

	// Other changes between the entries refuse none. Nor do the endpoints that one entry creates and a later one changes.
	var entries atomic.Int32
	c.race.Store(new(func([]state.Command) {
		entries.Add(1)
		c.do(state.RecordBackup{})
	}))
	c.awaitTasks(c.createService("calm", replicas, app), "first", replicas)
	if refused := c.replica.counters.plansRefused.Load(); refused > 0 || entries.Load() < 3*replicas/planner.EntryCommands {
		t.Errorf("%d plans were refused, and there were %d entries", refused, entries.Load())
	}

	// The service is removed after the first entry. No later one may create a task, or give one a node.
	id := model.ServiceID(model.DeriveID("removed"))
	followsFirst := func([]state.Command) bool { return len(slices.Collect(c.View().TasksByService(id))) > 0 }
	awaitRefusal := c.raceOnce(followsFirst, state.RemoveService{ID: id})
	c.createService("removed", replicas)
	awaitRefusal()
	testwait.Until(t, "the service is gone", func() bool { // a task with a node would keep it, because no agent runs
		_, exists := c.View().Service(id)
		return !exists
	})
	if refused := c.replica.counters.plansRefused.Load(); refused != 1 {
		t.Errorf("%d plans were refused, want 1", refused)
	}
}

// A client updates one service before every entry, unless the leader holds the update back.
func TestBusyServiceStarvesNoPlan(t *testing.T) {
	const replicas = 2 * planner.EntryCommands
	c := newRacingCluster(t)
	c.addNode("w1")
	busy := c.createService("busy", 1)
	c.awaitTasks(busy, "first", 1)

	updates := 0
	c.race.Store(new(func([]state.Command) {
		ctx, cancel := context.WithTimeout(t.Context(), reserveFor/5)
		defer cancel()
		updates++
		_, _ = c.Propose(ctx, "test", setCommand(busy, strconv.Itoa(updates)))
	}))
	c.do(setCommand(busy, "second"))
	c.awaitTasks(c.createService("other", replicas), "first", replicas)
}
