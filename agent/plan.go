package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/reconcile"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/gossip/member"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/network/tables"
	"github.com/swarmnet/swarmnet/internal/spec/changes"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/overlay"
)

// planning is what plan keeps between its passes. No other goroutine uses it, so it has no lock.
type planning struct {
	orphans       orphans
	planned       swarmnet.AssignmentSet // the last result of withGivenUp
	readings      changes.Log
	planner       desired.Planner
	departures    ingress.Departures
	hangUps       hangUps
	endedPeers    tables.EndedPeers
	rejoined      map[joining]time.Time
	withoutBridge int   // tasks without an address on the bridge network
	keyErr        error // why the WireGuard key is not saved
	mtu           int   // of the underlay, as last read; 0: not read yet

}

// plan computes the desired state whenever one of its inputs has changed, and passes it to the loops that apply it. It
// returns after the last task's goroutine. A panic does not wait for them: it must end the daemon.
func (a *Agent) plan(ctx context.Context) error {
	var tasks sync.WaitGroup
	a.planUntil(ctx, &tasks)
	tasks.Wait()
	return nil
}

func (a *Agent) planUntil(ctx context.Context, tasks *sync.WaitGroup) {
	resync := time.NewTimer(pulse.In(a.cfg.resync))
	defer resync.Stop()
	defer a.watchOwn()()
	look := true
	var limit reconcile.Throttle
	for {
		began := time.Now()
		due := a.planOnce(ctx, tasks, look)
		a.reportFailures()
		look = false
		limit.Worked(began)
		if _, err := limit.Slot(ctx); err != nil {
			return
		}
		timer := time.NewTimer(time.Until(due))
		if due.IsZero() {
			timer.Stop()
		}
		select {
		case <-ctx.Done():
			return
		case <-a.session.Changed():
		case <-a.parts.gossip.Changed():
		case <-a.wake:
			look = a.lookAgain.Swap(false)
		case <-timer.C:
		case <-resync.C:
			resync.Reset(pulse.In(a.cfg.resync))
			look = true
		}
		timer.Stop()
	}
}

// planOnce computes the desired state from the current inputs. If look is set, it also reads the underlay's MTU and the
// host's routes, and removes objects of ours that are not assigned. It returns the time when an input next changes by
// itself, or zero.
func (a *Agent) planOnce(ctx context.Context, tasks *sync.WaitGroup, look bool) (due time.Time) {
	r, ok := a.fromManagers()
	if !ok {
		return due
	}
	r.Set, due = a.followTables(r)
	changed, renewed := a.take(r)
	a.followFloating(r)
	look = look || renewed
	changed = changed || look
	if look {
		a.describer.followContainerd(ctx, tasks)
		a.endpoints.expire()
	}
	if look && a.inCluster() {
		a.describer.followHost()
		a.followConditions(ctx, tasks)
	}
	if changed && a.inCluster() {
		a.rotateKey(r)
	}
	a.bridgeTasks(r)
	// List first, then read: the daemon stores an adopted sandbox and mounts its namespace at any time.
	var present []swarmnet.TaskID
	if look && r.Live {
		present = a.present()
	} else if changed {
		present = a.runners.IDs()
	}
	own, ownDue := a.own()
	due = earliest(due, ownDue)
	if a.idle(own) {
		a.swept.Do(func() {
			if err := a.parts.sweep(); err != nil {
				a.cfg.Logger.Debug("cannot remove our rules that a saved firewall has restored", "err", err)
			}
		})
		return due
	}
	mtu := a.underlayMTU(look)
	if mtu == 0 {
		return due // the next resync tries again
	}
	set, view := local.Merge(a.withGivenUp(r.Set), own), a.paths.View(r.Set)
	set = a.planning.endedPeers.Mark(set, view)
	set, leaving := a.delayStops(a.outbound.WithNeighbours(set))
	reading := a.planning.readings.Next(set, view)
	want := a.planning.planner.Compute(reading, desired.Local{UnderlayMTU: mtu, PathMTU: a.paths.MTU(), Stacks: own.Stacks})
	fabric := a.fabric.Set(want.Overlay)
	a.keepVNIs(want.Overlay)
	a.paths.Follow(want.Overlay)
	a.parts.resolver.Update(reading)
	a.parts.flows.Follow(reading)
	a.planning.departures.Step(reading, time.Now())
	a.hangUp(ctx, tasks, reading)
	a.volumes.follow(ctx, tasks, set, r.Live)
	a.assign(ctx, tasks, set, want, look, r.Live)
	if changed && r.Live {
		a.prune(ctx, tasks, present, want)
		a.rejoin(ctx, tasks, set, want.Tasks)
	}
	if (changed || look) && r.Live {
		a.requestEndpoints(ctx, tasks)
	}
	if look && r.Live {
		a.PruneParents(ctx)
		a.pruneAttachments(ctx, tasks)
		a.releaseOrphans(ctx, tasks, r.Set)
	}
	vnis := a.vnis.Load()
	if vnis == nil || want.Mesh.VNI != 0 && !(*vnis)[want.Mesh.VNI] || want.Mesh.Twin && !(*vnis)[overlay.TwinVNI] {
		return due // the mesh needs the ingress network in the fabric
	}
	a.setShadowed(ingress.Shadowed(set, want.Mesh))
	published := withEnginePorts(want.Mesh, own.Stacks)
	if a.stop.closing.Load() {
		published.Ports, published.Tasks = nil, nil // the fabric then forgets their connections
	}
	mesh := a.mesh.Set(published)
	a.rateFloating(r, view, want.Mesh, leaving)
	if a.inCluster() && len(leaving) == 0 {
		a.acks.add(pendingAck{r.Set.Revision, fabric, mesh})
	}
	return due
}

// earliest returns the earlier of two times, of which zero means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// underlayMTU returns the underlay's MTU, and reads it if necessary. If that fails, it returns the last value, or 0.
func (a *Agent) underlayMTU(look bool) int {
	if look || a.planning.mtu == 0 {
		mtu, err := a.parts.fabric.UnderlayMTU()
		if err != nil {
			a.cfg.Logger.Warn("the underlay's MTU cannot be read, going on with the last one", "last", a.planning.mtu, "err", err)
			return a.planning.mtu
		}
		if mtu != a.planning.mtu {
			a.describer.tellMTU(mtu)
		}
		a.planning.mtu = mtu
	}
	return a.planning.mtu
}

// take stores a new assignment set and configures the gossip with it. changed is set if anything has changed, and
// renewed if the set does not continue the last one: it is of another session or cluster.
func (a *Agent) take(r session.Reading) (changed, renewed bool) {
	epoch := r.Epoch
	if epoch == 0 { // no manager yet: use the epoch of the last start, whose gossip rows are better than none
		epoch = r.Set.Nodes[r.Set.Self].Epoch
	}
	a.mu.Lock()
	was, is := a.set.Cluster, r.Set.Cluster
	renewed = a.live != r.Live || a.epoch != epoch || was.ID != is.ID || was.Epoch != is.Epoch
	changed = renewed || a.set.Revision != r.Set.Revision || a.set.TablesRevision != r.Set.TablesRevision
	if was.ID != is.ID || was.Epoch != is.Epoch {
		a.acks.reset()
	}
	a.set, a.epoch, a.live = r.Set, epoch, r.Live
	a.mu.Unlock()
	if !changed || !a.inCluster() {
		return changed, renewed
	}
	wake.Up(a.leases.wake)
	settings := member.Settings{
		ClusterID: r.Set.Cluster.ID, ClusterEpoch: r.Set.Cluster.Epoch, Epoch: epoch, Keys: r.Set.Cluster.GossipKeys,
		Networks: slices.AppendSeq([]swarmnet.NetworkID{}, maps.Keys(r.Set.Networks)),
	}
	for _, n := range r.Set.Nodes {
		if n.Description.GossipAddr.IsValid() {
			settings.Peers = append(settings.Peers, member.PeerInfo{
				NodeID: n.ID, GossipAddr: overlay.GossipAddr(n), PubKey: n.Description.GossipPubKey,
				Tunnel: overlay.TunnelAddr(n.Index), Since: n.Status.Since,
				Far: farApart(r.Set.Nodes[r.Set.Self].Description, n.Description),
			})
		}
	}
	if err := a.parts.gossip.Configure(settings); err != nil {
		a.cfg.Logger.Error("gossip refuses its settings", "err", err)
	}
	a.outbound.Follow(r.Set)
	a.describer.followLevel(r.Set)
	a.cfg.OnSet(r.Set)
	return true, renewed
}
