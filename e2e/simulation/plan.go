package simulation

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/changes"
)

// kernel is the applied state in a node's kernel.
type kernel struct {
	revision uint64
	set      model.AssignmentSet // input of this state
	overlay  overlay.Desired
	mesh     ingress.Mesh
	sandbox  map[model.TaskID]overlay.Sandbox
	vips     map[model.TaskID]ingress.VIPs
	at       time.Duration
}

// changed starts a plan soon, because the assignment set, the gossip or the node's tasks have changed.
func (d *daemon) changed() { d.afterOnce(&d.planning, max(planAfter, d.paused-d.w.now), d.plan) }

func (d *daemon) plan() {
	if !d.have {
		return
	}
	d.followTables()
	d.gossip.configure()
	last := d.reading
	if d.watched() {
		view := d.gossip.view()
		d.reading = d.readings.Next(d.endedPeers.Mark(d.set, view), view)
		d.want, d.names = d.planner.Compute(d.reading, local), d.book.Compute(d.reading)
	} else {
		d.reading = &changes.Step{Set: d.set, View: d.gossip.view()}
		if !sameMap(d.set.Tasks, d.planned.Tasks) {
			d.want = desired.Compute(ownPart(d.set), d.reading.View, local)
		}
		d.want.Revision = d.set.Revision
	}
	d.planned = d.set
	if d.w.tables && d.w.figures == nil { // in a large cluster, the checks take too long
		d.checkPlan()
	}
	d.followVolumes(d.set.Tasks)
	d.paused = d.w.now + min(pausePerObject*time.Duration(len(d.set.Nodes)+len(d.set.Endpoints)), mostPause)
	d.w.figures.planned(d, last)
	assigned := map[model.TaskID]bool{}
	for _, t := range d.want.Tasks {
		if t.Standalone() {
			continue
		}
		assigned[t.ID] = true
		r := d.runners[t.ID]
		if r == nil {
			r = newRunner(d, t.ID)
			d.runners[t.ID] = r
		}
		r.update(t, d.want.Revision)
	}
	if d.live {
		d.prune(assigned)
	}
	d.apply()
}

var local = desired.Local{UnderlayMTU: 1500}

// watchedOneIn is the share of a large cluster's nodes that compute their whole state at each change.
const watchedOneIn = 25

// watched reports whether checks look at the node all the time. Nothing depends on the names and the kernel's tables of
// the others, so these are only computed when differs asks for them.
func (n *node) watched() bool {
	return n.w.programs == nil && (n.w.figures == nil || n.at%watchedOneIn == n.w.managerCount)
}

// judgesNetworks reports whether all nodes are watched.
func (w *World) judgesNetworks() bool { return w.programs == nil && w.figures == nil }

func (w *World) watched() []*node { return filter(w.nodes, (*node).watched) }

// ownPart returns what a set says about the node's own tasks.
func ownPart(set model.AssignmentSet) model.AssignmentSet {
	own := model.EmptyAssignmentSet()
	own.Cluster, own.Self, own.Tasks, own.Networks = set.Cluster, set.Self, set.Tasks, set.Networks
	own.Nodes[set.Self] = set.Nodes[set.Self]
	for id, e := range set.Endpoints {
		if e.Node == set.Self {
			own.Endpoints[id] = e
		}
	}
	return own
}

// prune removes all tasks that are not assigned.
func (d *daemon) prune(assigned map[model.TaskID]bool) {
	var gone []model.TaskID
	for id := range d.loads {
		if !assigned[id] {
			gone = append(gone, id)
		}
	}
	for id := range d.runners {
		if !assigned[id] && !slices.Contains(gone, id) {
			gone = append(gone, id)
		}
	}
	slices.Sort(gone)
	for _, id := range gone {
		if r := d.runners[id]; r != nil {
			r.withdraw()
			delete(d.runners, id)
		}
		if l := d.loads[id]; l == nil || !l.there() || !l.task.Spec.HasData() {
			if l != nil && l.there() {
				d.w.ended = d.w.now
			}
			delete(d.loads, id)
		} else if !l.status.Stopping {
			l.stop()
		}
	}
}

// apply applies the desired state, one pass at a time.
func (d *daemon) apply() {
	if d.applying {
		d.dirty = true
		return
	}
	d.applying, d.dirty = true, false
	want, set := d.want, d.planned
	d.w.after(d.w.between(kernelFirst, kernelLast), d.guard(func() {
		d.applying = false
		k := kernel{revision: want.Revision, set: set, overlay: want.Overlay, mesh: want.Mesh, at: d.w.now,
			sandbox: map[model.TaskID]overlay.Sandbox{}, vips: map[model.TaskID]ingress.VIPs{}}
		for _, t := range want.Tasks {
			if r := d.runners[t.ID]; t.Ready && r != nil && r.sandbox {
				k.sandbox[t.ID], k.vips[t.ID] = t.Sandbox, t.VIPs
			}
		}
		d.kernel = k
		d.w.checkProtection(d.node)
		d.w.ports.check(d.node)
		d.acknowledge(set)
		d.reportSwitch()
		for _, t := range want.Tasks {
			if r := d.runners[t.ID]; r != nil && !r.steady {
				r.poke()
			}
		}
		if d.dirty {
			d.apply()
		}
	}))
}
