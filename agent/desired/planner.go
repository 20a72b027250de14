package desired

import (
	"reflect"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/changes"
	"github.com/swarmnet/swarmnet/overlay"
)

// Planner returns the same as Compute for a sequence of states, but its cost only depends on the changes. If only
// some services with their tasks, endpoints and gossip rows differ, it computes only these services and replaces
// their part of the state. Only one goroutine may use it. The results share memory and must not be modified. The zero
// value is ready to use.
type Planner struct {
	last  *changes.Step // nil: there is none yet
	local Local
	vips  map[swarmnet.NetworkID]ingress.VIPs
	state NodeState
}

// Compute returns the desired state of the step's node.
func (p *Planner) Compute(to *changes.Step, local Local) NodeState {
	if !p.step(to, local) {
		p.vips = ingress.NetworkVIPs(to.Set, to.View)
		p.state = compute(to.Set, to.View, local, p.vips)
	}
	p.last, p.local = to, local
	return p.state
}

// step updates the last state. If this is not possible, it returns false and changes nothing.
func (p *Planner) step(to *changes.Step, local Local) bool {
	changed, ok := to.Since(p.last)
	if !ok || !reflect.DeepEqual(p.local, local) {
		return false
	}
	next, vips := p.state, p.vips
	next.Revision = to.Set.Revision
	if !changed.None() {
		was, is := changed.Was, changed.Is
		var ok1, ok2, ok3 bool
		next.Overlay, ok1 = overlay.Splice(next.Overlay, overlay.Compute(was.Own, local.UnderlayMTU, local.PathMTU), overlay.Compute(is.Own, local.UnderlayMTU, local.PathMTU))
		next.Mesh, ok2 = ingress.SpliceMesh(next.Mesh, ingress.ComputeMesh(was.Own, was.View), ingress.ComputeMesh(is.Own, is.View))
		vips, ok3 = ingress.SpliceVIPs(vips, ingress.NetworkVIPs(was.Own, was.View), ingress.NetworkVIPs(is.Own, is.View))
		if !ok1 || !ok2 || !ok3 {
			return false
		}
		next.Tasks = tasksOf(is.Own, local, next.Overlay, ingress.TaskVIPs(is.Own, vips))
		addFilters(to.Set, next.Tasks)
	}
	p.state, p.vips = next, vips
	return true
}
