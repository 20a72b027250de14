package desired

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/changes"
)

// Planner returns the same as Compute for a sequence of states, but computes only the parts that differ (see package
// changes). Only one goroutine may use it. The results share memory and must not be modified. The zero value is
// ready to use.
type Planner struct {
	last  *changes.Step // nil: there is none yet
	local Local
	// narrowest is the smallest of the path MTU and the MTUs of all nodes. It stands for the nodes that a part lacks.
	narrowest int
	vips      map[model.NetworkID]ingress.VIPs
	state     NodeState
}

// Compute returns the desired state of the step's node.
func (p *Planner) Compute(to *changes.Step, local Local) NodeState {
	local = local.withSidecars(to.Set)
	if !p.step(to, local) {
		p.vips, p.narrowest = ingress.NetworkVIPs(to.Set, to.View), local.PathMTU
		p.state = compute(to.Set, to.View, local, p.vips)
		for _, n := range to.Set.Nodes {
			if mtu := n.Description.UnderlayMTU; mtu > 0 && (p.narrowest <= 0 || mtu < p.narrowest) {
				p.narrowest = mtu
			}
		}
	}
	p.last, p.local = to, local
	return p.state
}

// step updates the last state. If this is not possible, it returns false and changes nothing.
func (p *Planner) step(to *changes.Step, local Local) bool {
	c, ok := to.Since(p.last)
	if !ok || !reflect.DeepEqual(p.local, local) || affectsOthers(c, local) {
		return false
	}
	next, vips := p.state, p.vips
	next.Revision = to.Set.Revision
	if !c.None() {
		was, is := c.Was, c.Is
		var ok1, ok2, ok3 bool
		next.Overlay, ok1 = p.stepOverlay(to.Set, c)
		next.Mesh, ok2 = p.stepMesh(c)
		vips, ok3 = ingress.SpliceVIPs(vips,
			ingress.NetworkVIPs(was.Set, was.View), ingress.NetworkVIPs(is.Set, is.View))
		if !ok1 || !ok2 || !ok3 {
			return false
		}
		next.Tasks = p.stepTasks(to.Set, c, next.Overlay, ingress.TaskVIPs(is.Own, vips))
		addFilters(to.Set, next.Tasks)
	}
	p.state, p.vips = next, vips
	return true
}

// affectsOthers reports whether a change may affect owners outside its parts. A service that is being removed leaves
// its ports to any other, and a sandbox decides about the stack that it shares.
func affectsOthers(c changes.Change, local Local) bool {
	for id, s := range c.Was.Set.Services {
		if len(s.Ports) > 0 && s.Removing != c.Is.Set.Services[id].Removing {
			return true
		}
	}
	for id, stack := range local.Stacks {
		if stack.Owner != "" && administers(c.Was.Set.Tasks[id]) != administers(c.Is.Set.Tasks[id]) {
			return true
		}
	}
	return false
}

// stepMesh returns the next published ports. They do not depend on labels, and a service may have thousands.
func (p *Planner) stepMesh(c changes.Change) (ingress.Mesh, bool) {
	if c.OnlyLabels {
		return p.state.Mesh, true
	}
	was, is := ingress.ComputeMesh(c.Was.Set, c.Was.View), ingress.ComputeMesh(c.Is.Set, c.Is.View)
	return ingress.SpliceMesh(p.state.Mesh, was, is)
}

// stepOverlay returns the next state of the fabric.
func (p *Planner) stepOverlay(set model.AssignmentSet, c changes.Change) (overlay.Desired, bool) {
	compute := func(s model.AssignmentSet) overlay.Desired {
		return overlay.Compute(s, p.local.UnderlayMTU, p.narrowest)
	}
	was, is := compute(c.Was.Own), compute(c.Is.Own)
	came, went := map[model.NetworkID]bool{}, map[model.NetworkID]bool{}
	for a, b := range ordered.Pairs(was.Networks, is.Networks, byVNI) {
		if a == nil {
			came[b.ID] = true
		} else if b == nil {
			went[a.ID] = true
		}
	}
	if len(came)+len(went) == 0 {
		return overlay.Splice(p.state.Overlay, was, is)
	}
	for _, ep := range c.Is.Own.Endpoints {
		if _, computed := c.Is.Set.Endpoints[ep.ID]; !computed && (came[ep.Network] || went[ep.Network]) {
			return was, false // a task that has ended is only ready while others keep its network
		}
	}
	if len(came) > 0 { // the part lacks most of the endpoints that are already on these networks
		for _, n := range compute(onNetworks(set, c.Is.Own, came)).Networks {
			if at, found := slices.BinarySearchFunc(is.Networks, n, byVNI); found && came[n.ID] {
				is.Networks[at] = n
			}
		}
	}
	return overlay.Splice(p.state.Overlay, was, is)
}

func byVNI(a, b overlay.Network) int { return cmp.Compare(a.VNI, b.VNI) }

// onNetworks returns a part with all endpoints that set has on some networks, and their nodes.
func onNetworks(set, part model.AssignmentSet, networks map[model.NetworkID]bool) model.AssignmentSet {
	part.Endpoints, part.Nodes = map[model.EndpointID]model.PeerEndpoint{}, maps.Clone(part.Nodes)
	for id, ep := range set.Endpoints {
		if networks[ep.Network] {
			part.Endpoints[id], part.Nodes[ep.Node] = ep, set.Nodes[ep.Node]
		}
	}
	return part
}

// stepTasks returns the next tasks. Those outside the parts only get other virtual addresses.
func (p *Planner) stepTasks(
	set model.AssignmentSet, c changes.Change, fabric overlay.Desired, vips map[model.TaskID]ingress.VIPs,
) []Task {
	part := c.Is.Set
	part.Services = set.Services
	fresh := tasksOf(part, administered(set, p.local), p.local, fabric, vips)
	near := map[model.TaskID]bool{}
	for _, ep := range c.Is.Own.Endpoints {
		near[ep.Task] = true
	}
	out := make([]Task, 0, len(set.Tasks))
	for i := range p.state.Tasks {
		t := &p.state.Tasks[i]
		if _, replaced := c.Was.Set.Tasks[t.ID]; replaced {
			continue
		}
		for len(fresh) > 0 && fresh[0].ID < t.ID {
			out, fresh = append(out, fresh[0]), fresh[1:]
		}
		out = append(out, *t)
		if near[t.ID] {
			out[len(out)-1].VIPs = vips[t.ID]
		}
	}
	return append(out, fresh...)
}
