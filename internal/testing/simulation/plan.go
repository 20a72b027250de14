package simulation

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/overlay"
)

// kernel is the applied state in a node's kernel.
type kernel struct {
	revision uint64
	set      swarmnet.AssignmentSet // input of this state
	overlay  overlay.Desired
	mesh     ingress.Mesh
	sandbox  map[swarmnet.TaskID]desired.Sandbox
	vips     map[swarmnet.TaskID]ingress.VIPs
	at       time.Duration
}

// changed starts a plan soon, because the assignment set, the gossip or the node's tasks have changed.
func (d *daemon) changed() {
	if d.planning {
		return
	}
	d.planning = true
	d.w.after(max(planAfter, d.paused-d.w.now), d.guard(func() {
		d.planning = false
		d.plan()
	}))
}

func (d *daemon) plan() {
	if !d.have {
		return
	}
	d.gossip.configure()
	last := d.reading
	d.reading = d.readings.Next(d.set, d.gossip.view())
	d.want = d.planner.Compute(d.reading, desired.Local{UnderlayMTU: 1500})
	d.names, d.planned = d.book.Compute(d.reading), d.set
	d.paused = d.w.now + min(pausePerObject*time.Duration(len(d.set.Nodes)+len(d.set.Endpoints)), mostPause)
	d.w.figures.planned(d, last)
	assigned := map[swarmnet.TaskID]bool{}
	for _, t := range d.want.Tasks {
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

// prune removes all tasks that are not assigned.
func (d *daemon) prune(assigned map[swarmnet.TaskID]bool) {
	var gone []swarmnet.TaskID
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
			sandbox: map[swarmnet.TaskID]desired.Sandbox{}, vips: map[swarmnet.TaskID]ingress.VIPs{}}
		for _, t := range want.Tasks {
			if r := d.runners[t.ID]; t.Ready && r != nil && r.sandbox {
				k.sandbox[t.ID], k.vips[t.ID] = t.Sandbox, t.VIPs
			}
		}
		d.kernel = k
		d.acknowledge(want.Revision)
		for _, t := range want.Tasks {
			if r := d.runners[t.ID]; r != nil {
				r.poke()
			}
		}
		if d.dirty {
			d.apply()
		}
	}))
}
