package scheduler

import (
	"cmp"
	"strconv"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// These functions plan the user commands that choose the node of a volume. Several nodes may have a copy of it. A
// decision is the command that records which copy is the current one, and so is used by services.

// PlanMove returns the command that begins to move a volume to a node. If it is there already, From equals To. With
// force, the files of bind mounts may stay behind.
func PlanMove(v *state.State, name string, to model.Node, force bool, now time.Time) (state.BeginMove, error) {
	return volumeplacement.In(v).Move(name, to, force, now)
}

// PlanFirstUse returns a command to propose together with the creation of a service. It reserves a node for the
// service's new volumes. That node also suits companions: services that may share them, but do not exist yet. The
// command is nil if there is nothing to reserve. It changes the draft, which must never be proposed.
func PlanFirstUse(d *state.Draft, s model.Service, companions []model.ServiceSpec) state.Command {
	followsOwner := s.Spec.Task.SidecarOf() != ""
	if followsOwner || s.Spec.SpreadsVolumes() { // the owner chooses the node, or each node has its own volumes
		return nil
	}
	// The service and its companions are created in a draft that is never proposed, only to find their node.
	if d.Do(state.CreateService{Service: s}).Err != nil {
		return nil
	}
	for i, c := range companions {
		if c.SpreadsVolumes() { // it has its own volumes on each node, and so restricts nothing
			continue
		}
		id := model.DeriveID("companion", string(s.ID), strconv.Itoa(i))
		// A rejection is ignored here. The client gets it when it stores that service.
		d.Do(state.CreateService{Service: standInFor(d.View(), c, id, s.Spec.Task.Image())})
	}
	p := newPlanner(d)
	t := new(s.NextTask(1)) // the task of the first slot
	t.Ports = s.Spec.Ports
	node := p.nodeForFirstTask(t)
	if node == noNode {
		return nil
	}
	decision := p.finder.Decide(t, p.nodes[node].ID)
	if decision.Volumes == nil { // that node's copies are current already
		return nil
	}
	decision.Reserve = s.ID
	return decision
}

// standInFor returns a service with only those settings of the companion c that decide its node. image only makes the
// spec valid.
func standInFor(v *state.State, c model.ServiceSpec, id, image string) model.Service {
	spec := model.DefaultServiceSpec()
	spec.Name = cmp.Or(c.Name, id) // a later companion may be a sidecar, which finds its owner by this name
	spec.Task.NetworkMode = c.Task.NetworkMode
	spec.Task.Resources = c.Task.Resources
	spec.Task.Container = &model.Container{Image: image, CDIDevices: c.Task.CDIDevices()}
	if c.Task.Container != nil {
		spec.Task.Container.Devices = c.Task.Container.Devices
	}
	spec.Labels = c.Labels
	spec.Task.NodeLoss = c.Task.NodeLoss
	spec.Task.Mounts = c.Task.Mounts
	spec.Task.Placement = c.Task.Placement
	for _, att := range c.Networks {
		if n, _ := v.FindNetwork(string(att.Network)); n.Spec.LAN { // only some nodes can join a macvlan network
			att.Network = n.ID
			spec.Networks = append(spec.Networks, att)
		}
	}
	return model.Service{ID: model.ServiceID(id), Spec: spec}
}

// nodeForFirstTask returns the node that the first task of a service should get, as an index into p.nodes, or noNode.
func (p *planner) nodeForFirstTask(t *model.Task) int {
	if isOwnerOrSidecar(p.view, t) { // the node must suit its sidecars, too
		return p.nodeForGroup(p.membersOf(t))
	}
	g := p.specGroupOf(t)      // what all tasks with this spec share, such as their matching nodes
	location := p.finder.Of(t) // where its data is
	switch {
	case location.Unheard != "" || location.Undecided != "": // a node has yet to report its volumes, or a user must choose
		return noNode
	case location.Node != "": // that node has data of the task
		return p.bestNode(t, g, p.oneOf([]model.NodeID{location.Node}))
	}
	// The node must suit the services that share the task's volumes, among them the companions. It should also have a
	// copy of these volumes (Choices). oneOf returns a filter, which accepts all nodes if its list is nil.
	partnerNodes, _ := p.finder.GroupNodes(t)
	suitsPartners := p.oneOf(partnerNodes)
	preferred := p.oneOf(location.Choices)
	if best := p.bestNode(t, g, func(i int) bool { return suitsPartners(i) && preferred(i) }); best != noNode {
		return best
	}
	return p.bestNode(t, g, suitsPartners)
}
