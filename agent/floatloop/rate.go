package floatloop

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Rate returns the node's fitness for each address, as far as it follows from its ports and its data path. leaving has
// the ports of the tasks that Stops delays.
func Rate(set model.AssignmentSet, view gossip.View, mesh ingress.Mesh, leaving map[ingress.PortKey]bool,
) map[model.FloatingID]floating.Fitness {
	if len(set.Cluster.Floating) == 0 {
		return nil
	}
	lost, faults := unreached(set, view, mesh)
	reached := func(b ingress.Backend) bool { return !lost[b.Addr] }
	all := map[model.FloatingID]floating.Fitness{}
	for _, a := range set.Cluster.Floating {
		f := floating.Fitness{Known: true, Faults: faults}
		for _, p := range mesh.Ports {
			switch own := slices.Contains(a.Spec.IPs, p.HostIP); {
			case len(p.Backends) == 0 || p.HostIP.IsValid() && !own:
			case leaving[p.Key()]:
				f.Leaving = true
			case p.Mode == model.PublishHost && own:
				f.Ports++
			case !slices.ContainsFunc(p.Backends, reached):
				f.Ports--
			}
		}
		all[a.ID] = f
	}
	return all
}

// unreached returns the tasks that the data path does not reach, and NoPath if it fails to most nodes. Nodes that seem
// to be down do not count, because no other holder would reach them.
func unreached(set model.AssignmentSet, view gossip.View, mesh ingress.Mesh,
) (tasks map[netip.Addr]bool, faults floating.Faults) {
	if len(view.Unreached) == 0 {
		return nil, 0
	}
	up, lost := map[uint16]model.NodeID{}, 0
	for id, n := range set.Nodes {
		if id == set.Self || view.Nodes[id] == gossip.Dead || n.Status.State != model.NodeReady {
			continue
		}
		up[n.Index] = id
		if view.Unreached[gossip.Way{Node: id}] || view.Unreached[gossip.Way{Node: id, Encrypted: true}] {
			lost++
		}
	}
	if 2*lost > len(up) {
		faults = floating.NoPath
	}
	tasks = map[netip.Addr]bool{}
	for _, t := range mesh.Tasks {
		tasks[t.Addr] = view.Unreached[gossip.Way{Node: up[t.Node], Encrypted: t.Twin}]
	}
	return tasks, faults
}
