package agent

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/runner"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

var errNoEndpoint = errors.New("one of its networks is not available on this node: see `swarmnet doctor`")

// assignTasks passes each task to its runner. If recheck is set, the runners check the current state even without a
// change. live means that the set came from a manager, and not from disk.
func (a *Agent) assignTasks(ctx context.Context, wg *sync.WaitGroup, set model.AssignmentSet, want desired.NodeState,
	recheck, live bool) {
	vnis, fabricErr := a.vnis.Load(), a.fabricLoop.Status().Err
	for _, t := range want.Tasks {
		if t.Standalone() && t.Desired == model.DesireRemove {
			a.runners.Remove(ctx, wg, t.ID)
			continue
		}
		// t.Lookup lists the task's networks. The sandbox refuses connections to addresses that have recently left them.
		t.Gone = a.planning.departures.On(t.Lookup)
		next := runner.Assignment{
			Task: t, Revision: want.Revision, ClusterEpoch: set.Cluster.Epoch, Env: taskEnv(set, t.Task),
			Fabric:  vnis != nil && hasAllNetworks(*vnis, t.Sandbox), // whether the bridges of its networks exist
			Secrets: set.Secrets, Self: set.Nodes[set.Self],
		}
		// Find the fault, if any, that keeps the sandbox from being created. t.Stack describes its network namespace.
		switch {
		case !t.Wanted() || // the task must stop
			!t.Stack.Own() || // it shares a namespace
			t.Stack.Unmounted: // another engine makes its namespace, which is not usable yet
			// There is no sandbox to create now.
		case !t.Ready && live: // Ready means that each network has an endpoint; even the managers' current set lacks one
			next.Blocked = errNoEndpoint
		case !next.Fabric:
			next.Blocked = fabricErr // nil is an ordinary wait for the fabric's next pass
		}
		if !live { // after a boot, a task from disk may have to wait: see resume.go
			next.Hold, next.Resumed = a.resumer.holdReason(t.ID)
		}
		a.runners.Assign(ctx, wg, next, recheck)
	}
}

// pruneTasks removes the present tasks that are not assigned. It must not be called with an old set of assignments from
// disk, in which a task may be missing.
func (a *Agent) pruneTasks(ctx context.Context, wg *sync.WaitGroup, present []model.TaskID, want desired.NodeState) {
	assigned := map[model.TaskID]bool{}
	for _, t := range want.Tasks {
		assigned[t.ID] = true
	}
	for _, id := range present {
		if !assigned[id] {
			a.runners.Remove(ctx, wg, id)
		}
	}
}

// hasAllNetworks reports whether the fabric has a bridge for each interface of a sandbox that needs one.
func hasAllNetworks(vnis map[model.VNI]bool, s overlay.Sandbox) bool {
	for _, ifc := range s.Interfaces {
		isMacvlan, fromPlugin := ifc.Parent != "", ifc.Wish != nil
		if !vnis[ifc.VNI] && !isMacvlan && !fromPlugin {
			return false
		}
	}
	return true
}

// presentTasks returns the ids of all tasks with a workload or sandbox on this node.
func (a *Agent) presentTasks() []model.TaskID {
	ids := a.parts.executor.List()
	if a.cfg.Local != nil {
		// A standalone container is no task before its first start. But the executor lists it, as Absent, if files have
		// been copied into it. Leave it out, so that it is not pruned.
		localSandboxes := a.cfg.Local.Read().Sandboxes
		ids = slices.DeleteFunc(ids, func(id model.TaskID) bool {
			isLocal := localSandboxes[id].ID == id // a missing entry has no id
			return isLocal && a.parts.executor.Status(id).Phase == executor.Absent
		})
	}
	names, err := a.parts.sandboxes.List()
	if err != nil {
		a.cfg.Logger.Warn("the sandboxes cannot be listed", "err", err)
	}
	for _, n := range names {
		ids = append(ids, model.TaskID(n))
	}
	return append(ids, a.runners.IDs()...)
}

func (a *Agent) wakePlan() { wake.Up(a.wake) }

// taskEnv returns the variables that describe a task. The task's own settings come after them.
func taskEnv(set model.AssignmentSet, t model.Task) []string {
	env := []string{"SWARMNET_TASK=" + t.Name(), "SWARMNET_TASK_ID=" + string(t.ID), "SWARMNET_NODE=" + set.Nodes[set.Self].Name()}
	if v, ok := set.Services[t.Member]; ok { // Member is the service that a standalone container has joined
		env = append(env, "SWARMNET_SERVICE="+v.Spec.Name)
	}
	if !t.Standalone() {
		env = append(env, "SWARMNET_SERVICE="+t.ServiceName)
	}
	return append(env, t.Spec.Env...)
}

// recheckHost wakes planLoop, and makes it read the state of the host again.
func (a *Agent) recheckHost() {
	a.hostStale.Store(true)
	a.wakePlan()
}
