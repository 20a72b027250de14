package agent

import (
	"context"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/driver"
)

// node is the agent as its runners see it. It implements runner.Node.
type node struct{ a *Agent }

func (n node) Applied() uint64 { return n.a.acks.applied.Load() }

func (n node) Acknowledge() { n.a.acks.send() }

func (n node) Drift(part string, id swarmnet.TaskID) func([]string) { return n.a.driftOf(part, id) }

// Report stores the status of the node's own sandboxes, and sends every status to the managers, because the services
// that a sandbox has joined need it.
func (n node) Report(t desired.Task, st swarmnet.TaskStatus) error {
	if t.Standalone() {
		var started time.Time
		if w := n.a.parts.executor.Status(t.ID); w.Run == t.SpecVersion {
			started = w.StartedAt
		}
		err := n.a.stepOwn(func(s local.State) local.State {
			return s.ReportRun(t.ID, t.SpecVersion, st, started, time.Now())
		})
		if err != nil {
			return err
		}
	}
	if n.a.inCluster() {
		n.a.session.Report(t.ID, st)
		n.a.suspectHost(st)
	}
	return nil
}

func (n node) Given(id swarmnet.TaskID, given map[swarmnet.NetworkID]driver.Given) error {
	if len(given) == 0 {
		return nil
	}
	return n.a.stepOwn(func(s local.State) local.State {
		for network, g := range given {
			s = s.Attached(id, network, g)
		}
		return s
	})
}

// Released removes the attributes of Given.
func (n node) Released(id swarmnet.TaskID) error {
	defer n.a.wakePlan() // withGivenUp may have kept its endpoints
	return n.a.stepOwn(func(s local.State) local.State { return s.Detached(id) })
}

// Removed removes the record of a removed sandbox. If this fails, the removal is repeated. If the sandbox ended by
// itself, Removed also releases its addresses in the cluster, because no client waits for the end and would do it.
func (n node) Removed(ctx context.Context, id swarmnet.TaskID) {
	a := n.a
	defer a.wakePlan() // the task may have been assigned again meanwhile
	if r, _ := a.taskLog.Get(id); r.Deleted {
		a.logs.remove(id)
	}
	a.taskLog.Retire(id)
	if a.cfg.Local == nil {
		return
	}
	own := a.cfg.Local.Read()
	sb := own.Sandboxes[id]
	foreign := func(n swarmnet.NetworkAttachment) bool { _, mine := own.Networks[n.Network]; return !mine }
	if sb.Spec.AutoRemove && a.inCluster() && slices.ContainsFunc(sb.Spec.Networks, foreign) {
		if err := a.session.Detach(ctx, id, ""); err != nil { // releaseOrphans tries again
			a.cfg.Logger.Warn("the managers still hold addresses of a sandbox", "sandbox", swarmnet.ShortID(id), "err", err)
		}
	}
	if sb.Removing {
		a.logs.remove(id)
	}
	if sb.Removing && (sb.RemoveVolumes || sb.Spec.AutoRemove) && a.cfg.RemoveVolumes != nil {
		if err := a.cfg.RemoveVolumes(ctx, sb); err != nil {
			a.cfg.Logger.Warn("cannot delete the volumes of a sandbox", "sandbox", swarmnet.ShortID(id), "err", err)
		}
	}
	if err := a.stepOwn(func(s local.State) local.State { return s.Gone(id) }); err != nil {
		a.cfg.Logger.Error("a removed sandbox cannot be forgotten", "sandbox", swarmnet.ShortID(id), "err", err)
	}
}

// stepOwn changes the state of the node's own networks and sandboxes, if it has any.
func (a *Agent) stepOwn(f func(local.State) local.State) error {
	if a.cfg.Local == nil {
		return nil
	}
	_, err := a.cfg.Local.Step(func(s local.State) (local.State, error) { return f(s), nil })
	return err
}
