package controlapi

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

func serviceOf(name string, replicas uint32, envBytes int) model.Service {
	task := model.TaskSpec{Command: []string{"x"}, Env: []string{"K=" + strings.Repeat("x", envBytes)}}
	return model.Service{
		ID:   model.ServiceID(model.DeriveID(name)),
		Spec: model.ServiceSpec{Name: name, Replicas: replicas, Task: task},
	}
}

func create(v model.Service) state.Command { return state.CreateService{Service: v} }
func update(v model.Service) state.Command { return state.UpdateService{ID: v.ID, Spec: v.Spec} }

func history(tasks uint32) state.Command {
	spec := model.DefaultClusterSpec()
	spec.TaskHistory = tasks
	return state.UpdateCluster{Spec: spec}
}

// stateOf returns a cluster of 1,000 nodes after commands that no budget has checked.
func stateOf(t *testing.T, cmds ...state.Command) *state.State {
	d := state.NewDraft(state.New(), time.Unix(1000, 0))
	cluster := model.Cluster{ID: model.ClusterID(model.DeriveID("c")), Spec: model.DefaultClusterSpec()}
	all := []state.Command{state.CreateCluster{Cluster: cluster}, state.RaiseLevel{Level: version.FeatureLevel}}
	cmds = append(cmds, state.SetBudgetFloor{Bytes: model.DefaultMemoryBudget})
	for i := range 1000 {
		all = append(all, state.CreateNode{Node: model.Node{ID: model.NodeID(model.DeriveID(fmt.Sprint(i)))}})
	}
	for _, c := range append(all, cmds...) {
		if r := d.Do(c); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	return d.View()
}

func TestBudget(t *testing.T) {
	global := serviceOf("global", 0, 100_000)
	global.Spec.Mode = model.Global
	attempts := serviceOf("attempts", 100_000, 0)
	attempts.Spec.Task.Restart.MaxAttempts = math.MaxUint32
	half, huge := create(serviceOf("a", 5000, 0)), create(serviceOf("a", 100_000, 10_000))
	large := create(serviceOf("a", 1, 100_000))
	for _, c := range []struct {
		name    string
		stored  []state.Command
		cmd     state.Command
		refused bool
	}{
		{"many small replicas", nil, create(serviceOf("a", 100_000, 0)), true},
		{"large replicas", nil, create(serviceOf("a", 5000, 100_000)), true},
		{"a large global service", nil, create(global), true},
		{"attempts that are kept as history", nil, create(attempts), true},
		{"one service", nil, half, false},
		{"two of them", []state.Command{half}, create(serviceOf("b", 5000, 0)), true},
		{"two without history", []state.Command{history(0), half}, create(serviceOf("b", 5000, 0)), false},
		{"more history", []state.Command{half}, history(50), true},
		{"a larger spec", []state.Command{half}, update(serviceOf("a", 5000, 100_000)), true},
		{"replicas that a rollback enlarges", []state.Command{large}, update(serviceOf("a", 5000, 0)), true},
		{"above it: fewer replicas", []state.Command{huge}, update(serviceOf("a", 99_999, 10_000)), false},
		{"above it: a smaller spec", []state.Command{huge}, update(serviceOf("a", 100_000, 0)), false},
		{"above it: a few more bytes", []state.Command{huge}, update(serviceOf("a", 100_000, 10_005)), false},
		{"above it: less history", []state.Command{huge}, history(4), false},
		{"above it: another service", []state.Command{huge}, create(serviceOf("b", 1, 0)), true},
		{"after a removal", []state.Command{huge, state.RemoveService{ID: serviceOf("a", 0, 0).ID}}, half, false},
	} {
		v := stateOf(t, c.stored...)
		_, err := new(budget).reserve(func() *state.State { return v }, c.cmd, triedCommand{})
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "its budget is 320 MiB") {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func refusal(v *state.State, cmd state.Command) error {
	_, err := new(budget).reserve(func() *state.State { return v }, cmd, triedCommand{})
	return err
}

func TestBudgetAcceptsWhatWorkedBefore(t *testing.T) {
	attempts, job := serviceOf("attempts", 1, 0), serviceOf("job", 10_000, 0)
	attempts.Spec.Task.Restart.MaxAttempts = 99_999
	job.Spec.Mode, job.Spec.MaxConcurrent = model.ReplicatedJob, 1
	for name, err := range map[string]error{
		"many attempts":    refusal(stateOf(t), create(attempts)),
		"many completions": refusal(stateOf(t), create(job)),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestBudgetFollowsTheSmallestManager(t *testing.T) {
	cmds := []state.Command{create(serviceOf("huge", 100_000, 0))}
	for i, c := range []struct {
		role                 model.Role
		host, daemon, budget uint64 // MiB
	}{
		{model.RoleManager, 4000, 0, 2400}, {model.RoleWorker, 1000, 1000, 2400},
		{model.RoleManager, 0, 0, 2400}, {model.RoleManager, 8000, 2000, 1200},
		{model.RoleManager, 256, 256, 320},
	} {
		n := model.Node{ID: model.NodeID(model.DeriveID("m", fmt.Sprint(i)))}
		n.Spec.Role = c.role
		d := model.NodeDescription{DaemonMemory: c.daemon << 20}
		d.Resources.MemoryBytes = c.host << 20
		cmds = append(cmds, state.CreateNode{Node: n}, state.OpenSession{Node: n.ID, Manager: n.ID, Description: d})
		want := fmt.Sprintf("its budget is %d MiB; the largest service is huge", c.budget)
		if err := refusal(stateOf(t, cmds...), create(serviceOf("a", 1, 0))); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %+v: %v", c, err)
		}
	}
}

func TestBudgetCountsRequestsInFlight(t *testing.T) {
	v := stateOf(t)
	view := func() *state.State { return v }
	var b budget
	done, err := b.reserve(view, create(serviceOf("a", 5000, 0)), triedCommand{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.reserve(view, create(serviceOf("b", 5000, 0)), triedCommand{}); err == nil {
		t.Error("two requests at once exceed the budget")
	}
	done()
	if _, err := b.reserve(view, create(serviceOf("b", 5000, 0)), triedCommand{}); err != nil {
		t.Errorf("a request that has failed still counts: %v", err)
	}
}

func TestLedgerAgreesWithCountingAnew(t *testing.T) {
	global := serviceOf("global", 0, 0)
	global.Spec.Mode = model.Global
	a, node := serviceOf("a", 5, 0), model.NodeID(model.DeriveID("another"))
	network := model.Network{ID: model.NetworkID(a.ID), Spec: model.NetworkSpec{Name: "n", Driver: "overlay"}}
	v := stateOf(t)
	var l ledger
	l.follow(v)
	for _, c := range []state.Command{
		create(a), create(global), update(serviceOf("a", 9, 5000)), history(1), state.CreateNetwork{Network: network},
		state.CreateNode{Node: model.Node{ID: node}}, state.RemoveNetwork{ID: network.ID},
		state.UpdateNode{ID: node, Spec: model.NodeSpec{Labels: map[string]string{"k": "v"}}},
		state.RemoveService{ID: a.ID}, state.ForgetService{ID: a.ID},
	} {
		var r state.Result
		v, r, _ = state.Apply(v, c, state.Meta{})
		if !r.Changed {
			t.Fatalf("%T: %v", c, r.Err)
		}
		want := new(ledger).follow(v)
		if foreseen, followed := l.foresee(v), l.follow(v); foreseen != want || followed != want {
			t.Errorf("after %T: %d bytes were foreseen and %d counted, want %d", c, foreseen, followed, want)
		}
	}
}

func TestTheResultsOfTemplatesCount(t *testing.T) {
	svc := serviceOf("web", 1, 0)
	svc.Spec.Labels = map[string]string{"a": strings.Repeat("x", 1000)}
	svc.Spec.Task.Env = []string{"K=" + strings.Repeat("{{.Service.Labels.a}}", 50)}
	plain := serviceSizes(svc).perActive
	svc.Spec.Task.Templates = true
	if more := serviceSizes(svc).perActive - plain; more < 50_000 {
		t.Errorf("50 kB of results cost a task %d bytes", more)
	}
}
