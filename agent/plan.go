package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/reconcile"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/gossip/member"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
)

// planning is what planLoop keeps between its passes. No other goroutine uses it, so it has no lock.
type planning struct {
	unusedEndpoints   unusedEndpoints
	planned           model.AssignmentSet // the assignments of the last pass, with orphaned tasks' endpoints
	changeLog         changes.Log
	planner           desired.Planner
	verifyAt          time.Time // zero: there has been no delta since the last verification
	departures        ingress.Departures
	lostTasks         lostTaskFinder
	endedPeers        tables.EndedPeers
	rejoinRequestedAt map[serviceJoin]time.Time
	withoutBridge     int   // tasks without an address on the bridge network
	keyErr            error // why the WireGuard key is not saved
	underlayMTU       int   // as last read; 0: not read yet
}

// runPlanLoop computes the desired state whenever one of its inputs has changed, and passes it to the loops that apply
// it. After ctx has ended, it waits for the goroutines of all runners. The wait is not deferred, because a panic must
// end the daemon at once.
func (a *Agent) runPlanLoop(ctx context.Context) error {
	var wg sync.WaitGroup
	a.planLoop(ctx, &wg)
	wg.Wait()
	return nil
}

// planLoop calls planOnce after each change of an input, and with recheck at each resync, until ctx ends. wg gets the
// goroutines that the passes start.
func (a *Agent) planLoop(ctx context.Context, wg *sync.WaitGroup) {
	resync := time.NewTimer(pulse.In(a.cfg.resync))
	defer resync.Stop()
	defer a.watchLocal()()
	recheck := true
	var throttle reconcile.Throttle
	for {
		began := time.Now()
		due := a.planOnce(ctx, wg, recheck)
		a.reportFailures()
		recheck = false
		throttle.Worked(began)
		if _, err := throttle.Slot(ctx); err != nil { // pauses, so that a burst of changes needs few passes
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
			recheck = a.hostStale.Swap(false)
		case <-timer.C:
		case <-resync.C:
			resync.Reset(pulse.In(a.cfg.resync))
			recheck = true
		}
		timer.Stop()
	}
}

// planOnce computes the desired state from the current inputs. If recheck is set, it also reads the underlay's MTU and
// the host's routes, and removes objects of ours that are not assigned. It returns the time when an input next changes
// by itself, or zero.
//
// The assignments are Live if a manager has sent them since the daemon's start. Otherwise they are from the disk and
// may be outdated, so nothing is removed for lack of an assignment.
func (a *Agent) planOnce(ctx context.Context, wg *sync.WaitGroup, recheck bool) (due time.Time) {
	assignments, ok := a.managerAssignments()
	if !ok {
		return due
	}
	assignments.Set, due = a.followTables(assignments)
	changed, newSession := a.acceptAssignments(assignments)
	a.updateElections(assignments) // these choose the node that holds each floating address
	recheck = recheck || newSession
	changed = changed || recheck
	if recheck {
		a.checkHost(ctx, wg)
	}
	if changed && a.inCluster() {
		a.rotateKey(assignments)
	}
	a.assignBridgeAddrs(assignments) // on the node's own bridge, for tasks that have no other route to the outside

	// present has the tasks that pruneTasks may remove below. A recheck also searches the host for workloads and
	// namespaces without a runner.
	//
	// List them before reading the local state. The daemon may store an adopted sandbox and mount its namespace at any
	// time, and in the other order that namespace would be pruned as unassigned.
	var present []model.TaskID
	if recheck && assignments.Live {
		present = a.presentTasks()
	} else if changed {
		present = a.runners.IDs()
	}
	localState, localDue := a.readLocalState() // the node's own networks and sandboxes, which belong to no cluster
	due = earliest(due, localDue)
	if a.isIdle(localState) { // the node is in no cluster and has nothing to run, so it gets no fabric
		// A host that saves its firewall has saved our nftables tables, too, and has loaded them again at boot.
		a.removeRulesOnce.Do(func() {
			if err := a.parts.removeRestoredRules(); err != nil {
				a.cfg.Logger.Debug("cannot remove our rules that a saved firewall has restored", "err", err)
			}
		})
		return due
	}
	mtu := a.underlayMTU(recheck)
	if mtu == 0 {
		return due // the next resync tries again
	}

	// Correct the assignments with what only this node knows. While the daemon was away, the managers may have marked
	// its tasks as orphaned and released their endpoints. Such a task keeps its endpoints here until it has stopped.
	set := local.Merge(a.withOrphanedTaskEndpoints(assignments.Set), localState)
	view := a.paths.View(assignments.Set)       // the gossip, with the results of our own probes
	set = a.planning.endedPeers.Mark(set, view) // tasks that have ended by gossip get no connections
	set = a.outbound.WithNeighbours(set)        // nodes that answer on our LAN are not down
	set = a.shutdown.withDrainingTasks(set)
	if !a.cfg.OutboundOnly { // such a node reports its paths in a.outbound
		a.session.Paths(a.paths.AnsweringPaths(assignments.Set))
	}
	// A task with a host-mode port on a floating address stops only after the address has left this node. leavingPorts
	// are the ports of the tasks that wait for that.
	set, leavingPorts := a.delayStopsForFloating(set)

	// Compute the desired state and the names. Stacks describes the network namespace of each standalone sandbox.
	state := a.planning.changeLog.Next(set, view) // also knows its delta to the previous pass
	host := desired.Local{UnderlayMTU: mtu, PathMTU: a.paths.MTU(), Stacks: localState.Stacks}
	want, isVerified := a.compute(state, host)
	if isVerified {
		defer a.verifyLoops()
	}

	// Pass it to the networks and the tasks.
	fabricVersion := a.fabricLoop.Set(want.Overlay)
	a.dropUndesiredVNIs(want.Overlay)
	a.paths.Follow(want.Overlay)
	a.parts.flows.Follow(state)
	a.planning.departures.Step(state, time.Now()) // notes vanished addresses, for assignTasks
	a.resetLostConnections(ctx, wg, state)
	a.volumes.follow(ctx, wg, set, assignments.Live)
	a.assignTasks(ctx, wg, set, want, recheck, assignments.Live)

	// A set from disk may be outdated, so these steps need a live one.
	if changed && assignments.Live {
		a.pruneTasks(ctx, wg, present, want)
		a.rejoinServices(ctx, wg, set, want.Tasks) // for standalone containers whose service was created again
		a.requestEndpoints(ctx, wg)
	}
	if recheck && assignments.Live {
		a.PruneParents(ctx)         // unused VLAN devices
		a.pruneAttachments(ctx, wg) // of CNI plugins
		a.releaseUnusedEndpoints(ctx, wg, assignments.Set)
	}

	// Publish the ports, and acknowledge the revision once all of it has been applied.
	if !a.hasIngressNetworks(want.Mesh) {
		return due // the fabric's loop wakes planLoop when it has created them
	}
	a.setShadowed(ingress.Shadowed(set, want.Mesh))                 // services' ports that the node's own sandboxes use
	published := markEngineBoundPorts(want.Mesh, localState.Stacks) // the node forwards these, but does not bind them
	if a.shutdown.portsClosed.Load() {
		published.Ports, published.Tasks = nil, nil // the fabric then forgets their connections
	}
	meshVersion := a.meshLoop.Set(published)
	// Tell the elections how well this node can serve each floating address.
	a.updateFloatingFitness(assignments, view, want.Mesh, leavingPorts)
	if a.inCluster() && len(leavingPorts) == 0 { // while a stop is delayed, the node has not applied the revision
		a.acks.add(pendingAck{assignments.Set.Revision, fabricVersion, meshVersion})
	}
	return due
}

// checkHost does the periodic work of a plan with recheck: it looks for changes and faults of the host, and expires the
// gossip rows of ended tasks.
func (a *Agent) checkHost(ctx context.Context, wg *sync.WaitGroup) {
	a.describer.followContainerd(ctx, wg)
	a.endpoints.expire()
	if a.inCluster() {
		a.describer.followHost()
		a.followConditions(ctx, wg)
	}
}

// hasIngressNetworks reports whether the fabric exists, and has the networks over which published ports reach tasks.
// These are the ingress network and its encrypted twin, which is for tasks on encrypted networks.
func (a *Agent) hasIngressNetworks(m ingress.Mesh) bool {
	vnis := a.vnis.Load()
	if vnis == nil {
		return false
	}
	lacksIngress := m.VNI != 0 && !(*vnis)[m.VNI]
	lacksTwin := m.Twin && !(*vnis)[overlay.TwinVNI]
	return !lacksIngress && !lacksTwin
}

// earliest returns the earlier of two times, of which zero means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// underlayMTU returns the underlay's MTU, and reads it if necessary. If that fails, it returns the last value, or 0.
func (a *Agent) underlayMTU(recheck bool) int {
	if recheck || a.planning.underlayMTU == 0 {
		mtu, err := a.parts.fabric.UnderlayMTU()
		if err != nil {
			a.cfg.Logger.Warn("the underlay's MTU cannot be read, going on with the last one",
				"last", a.planning.underlayMTU, "err", err)
			return a.planning.underlayMTU
		}
		if mtu != a.planning.underlayMTU {
			a.describer.reportMTU(mtu)
		}
		a.planning.underlayMTU = mtu
	}
	return a.planning.underlayMTU
}

// acceptAssignments stores a new assignment set and configures the gossip with it. changed is set if anything has
// changed, and newSession if the set does not continue the last one: it is of another session or cluster.
func (a *Agent) acceptAssignments(r session.Reading) (changed, newSession bool) {
	// This epoch counts the starts of the node's agent. That of the cluster, below, counts its restores.
	epoch := r.Epoch
	if epoch == 0 { // no manager has assigned one yet, so gossip goes on under that of the last start
		epoch = r.Set.Nodes[r.Set.Self].Epoch
	}
	a.mu.Lock()
	oldCluster, newCluster := a.set.Cluster, r.Set.Cluster
	clusterChanged := oldCluster.ID != newCluster.ID || oldCluster.Epoch != newCluster.Epoch
	newSession = a.live != r.Live || a.epoch != epoch || clusterChanged
	changed = newSession || a.set.Revision != r.Set.Revision || a.set.TablesRevision != r.Set.TablesRevision
	if clusterChanged {
		a.acks.reset()
	}
	a.set, a.epoch, a.live = r.Set, epoch, r.Live
	a.mu.Unlock()
	if !changed || !a.inCluster() {
		return changed, newSession
	}
	wake.Up(a.leases.wake)
	settings := member.Settings{
		ClusterID: r.Set.Cluster.ID, ClusterEpoch: r.Set.Cluster.Epoch, Epoch: epoch, Keys: r.Set.Cluster.GossipKeys,
		Networks: slices.AppendSeq([]model.NetworkID{}, maps.Keys(r.Set.Networks)),
	}
	for _, n := range r.Set.Nodes {
		if n.Description.GossipAddr.IsValid() {
			settings.Peers = append(settings.Peers, member.PeerInfo{
				NodeID: n.ID, GossipAddr: overlay.GossipAddr(n), PubKey: n.Description.GossipPubKey,
				Tunnel: overlay.TunnelAddr(n.Index), Since: n.Status.Since, Manager: n.RaftID != 0,
				// Nodes with a slow or metered connection between them only ping each other now and then.
				Far: areFarApart(r.Set.Nodes[r.Set.Self].Description, n.Description),
			})
		}
	}
	if err := a.parts.gossip.Configure(settings); err != nil {
		a.cfg.Logger.Error("gossip refuses its settings", "err", err)
	}
	a.outbound.Follow(r.Set)
	a.cfg.OnSet(r.Set)
	return true, newSession
}
