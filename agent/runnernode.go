package agent

import (
	"context"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// runnerNode is the agent as its runners see it. It implements runner.Node.
type runnerNode struct{ a *Agent }

// Applied returns the newest revision that this node has applied.
func (n runnerNode) Applied() uint64 { return n.a.acks.applied.Load() }

// Acknowledge tells the managers if a further revision has been applied.
func (n runnerNode) Acknowledge() { n.a.acks.send() }

func (n runnerNode) Drift(part string, id model.TaskID) func([]string) {
	return n.a.driftRecorder(part, id)
}

// Report stores the status of the node's own sandboxes, and sends every status to the managers, because the services
// that a sandbox has joined need it.
func (n runnerNode) Report(t desired.Task, st model.TaskStatus) error {
	if t.Standalone() {
		var started time.Time
		// A standalone task has the number of its current run in SpecVersion.
		if w := n.a.parts.executor.Status(t.ID); w.Run == t.SpecVersion {
			started = w.StartedAt
		}
		err := n.a.updateLocal(func(s local.State) local.State {
			return s.ReportRun(t.ID, t.SpecVersion, st, started, time.Now())
		})
		if err != nil {
			return err
		}
	}
	if n.a.inCluster() {
		n.a.session.Report(t.ID, st)
		n.a.suspectHost(st) // probes the host if it may be the cause of a failure
	}
	return nil
}

// Given stores the addresses and other attributes that CNI plugins have assigned to a sandbox's endpoints.
func (n runnerNode) Given(id model.TaskID, given map[model.NetworkID]driver.Given) error {
	if len(given) == 0 {
		return nil
	}
	return n.a.updateLocal(func(s local.State) local.State {
		for network, g := range given {
			s = s.Attached(id, network, g)
		}
		return s
	})
}

// Released is called when the interfaces of a sandbox are gone. It removes the attributes that Given has stored.
func (n runnerNode) Released(id model.TaskID) error {
	defer n.a.wakePlan() // if the managers have given the task up, the last plan has kept its endpoints
	return n.a.updateLocal(func(s local.State) local.State { return s.Detached(id) })
}

// Removed is called when nothing of a task is left on the host. It cleans up what the node has stored about it. If the
// record of a standalone container cannot be deleted, the next plan removes the container again.
func (n runnerNode) Removed(ctx context.Context, id model.TaskID) {
	a := n.a
	defer a.wakePlan()                        // the task may have been assigned again meanwhile
	if r, _ := a.taskLog.Get(id); r.Deleted { // it does not stay in its service's history, so its output goes
		a.logs.remove(id)
	}
	a.taskLog.Retire(id) // notes that the workload is gone
	if a.cfg.Local == nil {
		return
	}
	state := a.cfg.Local.Read()
	sb := state.Sandboxes[id]
	isClusterNetwork := func(n model.NetworkAttachment) bool { _, isLocal := state.Networks[n.Network]; return !isLocal }
	// A container with --rm may have ended by itself. No client waits for that, to release its addresses in the
	// cluster.
	if sb.Spec.AutoRemove && a.inCluster() && slices.ContainsFunc(sb.Spec.Networks, isClusterNetwork) {
		const allNetworks = ""
		if err := a.session.Detach(ctx, id, allNetworks); err != nil { // releaseUnusedEndpoints tries again
			a.cfg.Logger.Warn("the managers still hold addresses of a sandbox", "sandbox", model.ShortID(id), "err", err)
		}
	}
	if sb.Removing {
		a.logs.remove(id)
	}
	if sb.Removing && (sb.RemoveVolumes || sb.Spec.AutoRemove) && a.cfg.RemoveVolumes != nil {
		if err := a.cfg.RemoveVolumes(ctx, sb); err != nil {
			a.cfg.Logger.Warn("cannot delete the volumes of a sandbox", "sandbox", model.ShortID(id), "err", err)
		}
	}
	if err := a.updateLocal(func(s local.State) local.State { return s.Gone(id) }); err != nil {
		a.cfg.Logger.Error("a removed sandbox cannot be forgotten", "sandbox", model.ShortID(id), "err", err)
	}
}

// updateLocal changes the state of the node's own networks and sandboxes, if it has any.
func (a *Agent) updateLocal(f func(local.State) local.State) error {
	if a.cfg.Local == nil {
		return nil
	}
	_, err := a.cfg.Local.Step(func(s local.State) (local.State, error) { return f(s), nil })
	return err
}
