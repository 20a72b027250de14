package agent

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/gossip/member"
)

// inCluster reports whether the node is in a cluster. Otherwise there is no session and no gossip, and the node only
// has its own networks and sandboxes.
func (a *Agent) inCluster() bool { return a.cfg.Dial != nil }

// currentAssignments returns the assignments of this node, advanced by the gossip tables if it follows them. ok is
// false while they are unknown.
func (a *Agent) currentAssignments() (r session.Reading, ok bool) {
	r, ok = a.managerAssignments()
	r.Set = a.tables.lastResult().SetFor(sessionState(r))
	return r, ok
}

// managerAssignments returns the managers' assignments for this node. On a node outside any cluster, they are empty.
func (a *Agent) managerAssignments() (r session.Reading, ok bool) {
	if !a.inCluster() {
		return session.Reading{Set: local.NoCluster(a.cfg.Hostname), Have: true, Live: true}, true
	}
	r = a.session.Read()
	if !r.Live {
		r.Set = a.resumer.set // no manager has answered yet, so this is the set from the disk
	}
	return r, r.Have
}

// AwaitUsable returns nil as soon as the agent can plan sandboxes, or the reason if that takes too long.
func (a *Agent) AwaitUsable(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, task.RejectAfter)
	defer cancel()
	poll(ctx, func() bool {
		err = nil
		if _, ok := a.currentAssignments(); !ok {
			err = errors.New("no manager has sent this node its assignments: see `swarmnet doctor`")
		} else if a.fabricLoop.Status().Wanted == 0 { // nothing has been planned, perhaps for lack of an MTU
			_, err = a.parts.fabric.UnderlayMTU()
		}
		return err == nil
	})
	return err
}

// passTimeout limits AwaitPass.
const passTimeout = 10 * time.Second

// AwaitPass waits until the agent has tried to apply its present networks, and its first published ports. Before that,
// the host may lack settings although nothing is wrong.
func (a *Agent) AwaitPass(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	present := max(1, a.fabricLoop.Status().Wanted)
	poll(ctx, func() bool {
		fabric, mesh := a.fabricLoop.Status(), a.meshLoop.Status()
		if fabric.Wanted != 0 {
			return fabric.Err != nil || (fabric.Tried >= present && mesh.Tried != 0)
		}
		_, hasAssignments := a.currentAssignments()
		_, err := a.parts.fabric.UnderlayMTU()
		return !hasAssignments || err != nil
	})
}

// readLocalState returns the node's own networks and sandboxes, which belong to no cluster. due is the time at which
// they next change by themselves, or zero.
func (a *Agent) readLocalState() (f local.Fragment, due time.Time) {
	if a.cfg.Local == nil {
		return local.Fragment{}, time.Time{}
	}
	now := time.Now()
	state := a.cfg.Local.Read()
	return state.Fragment(now), state.NextDue(now)
}

// assignBridgeAddrs assigns an address on the node's own bridge to services' tasks that have no other outbound route.
func (a *Agent) assignBridgeAddrs(r session.Reading) {
	if a.cfg.Local == nil {
		return
	}
	withoutAddr := 0
	_, err := a.cfg.Local.Step(func(s local.State) (next local.State, err error) {
		next, withoutAddr = s.BridgeTasks(r.Set, r.Live)
		return next, nil
	})
	if withoutAddr != a.planning.withoutBridge && withoutAddr > 0 {
		a.cfg.Logger.Warn("tasks of services have no way out: network bridge has no free address", "tasks", withoutAddr)
	}
	a.planning.withoutBridge = withoutAddr
	if err != nil {
		a.cfg.Logger.Error("tasks of services get no way out", "err", err)
	}
}

// isIdle reports whether a node outside any cluster has never had anything to do. Then nothing is created on it.
func (a *Agent) isIdle(f local.Fragment) bool {
	if a.inCluster() || len(f.Tasks) > 0 || a.vnis.Load() != nil { // vnis is set once the fabric has been built
		return false
	}
	_, err := os.Stat(a.cfg.fabricFile())
	return err != nil
}

// watchLocal wakes planLoop after each change of the node's own networks and sandboxes.
func (a *Agent) watchLocal() (stop func()) {
	if a.cfg.Local == nil {
		return func() {}
	}
	return a.cfg.Local.Watch(a.wake)
}

// PruneParents removes the VLAN devices that were created as the parents of macvlan networks, if no network uses them
// any more.
func (a *Agent) PruneParents(ctx context.Context) {
	if a.cfg.Local == nil {
		return
	}
	var parents []string
	for _, n := range a.cfg.Local.Read().Networks {
		if p := n.Spec.Options[driver.Parent]; p != "" {
			parents = append(parents, p)
		}
	}
	set := a.Assigned()
	for _, n := range set.Networks {
		if n.Spec.LAN {
			parents = append(parents, n.Spec.ParentOn(set.Nodes[set.Self].Description))
		}
	}
	if err := a.parts.sandboxes.PruneParents(ctx, parents); err != nil {
		a.cfg.Logger.Warn("cannot remove unused VLAN devices", "err", err)
	}
}

// pruneAttachments lets plugins remove their attachments for deleted sandboxes. It may be called often, but only one
// round runs at a time.
func (a *Agent) pruneAttachments(ctx context.Context, wg *sync.WaitGroup) {
	if a.cfg.Local == nil || !a.pruningAttachments.CompareAndSwap(false, true) {
		return
	}
	wg.Go(func() {
		defer a.pruningAttachments.Store(false)
		a.parts.sandboxes.PruneAttachments(ctx, func(name string) bool {
			id := model.TaskID(name)
			_, isLocal := a.cfg.Local.Read().Sandboxes[id]
			return isLocal || a.runners.Has(id)
		})
	})
}

// Leftovers returns the attachments that plugins have failed to remove.
func (a *Agent) Leftovers() []driver.Leftover { return a.parts.sandboxes.Leftovers() }

// noGossip replaces the gossip on a node outside any cluster.
type noGossip struct{}

func (noGossip) Run(ctx context.Context) error   { <-ctx.Done(); return nil }
func (noGossip) Configure(member.Settings) error { return nil }
func (noGossip) SetEndpoint(model.NetworkID, model.EndpointID, gossip.EndpointState) {
}
func (noGossip) DeleteEndpoint(model.NetworkID, model.EndpointID) {}
func (noGossip) Ping(model.NodeID, netip.AddrPort) error          { return errors.ErrUnsupported }
func (noGossip) View() gossip.View                                { return gossip.View{} }
func (noGossip) SetAlarm(bool, int)                               {}
func (noGossip) SetComplaint([]byte)                              {}
func (noGossip) Complaints() map[model.NodeID][]byte              { return nil }
func (noGossip) Alarms() map[gossip.Way]int                       { return nil }
func (noGossip) Changed() <-chan struct{}                         { return nil }
func (noGossip) ChangeRows([]gossip.Change)                       {}
func (noGossip) Since(model.NodeID, gossip.Head) []*gossip.Signed { return nil }
