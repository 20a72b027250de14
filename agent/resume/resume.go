// Package resume selects the tasks that a node starts by itself if no manager answers after a boot.
package resume

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Allowed reports whether the managers would restart a task after a reboot, and only on this node.
// A sidecar needs its owner, and keeps it on the node if it has data there.
func Allowed(set model.AssignmentSet, t model.Task) bool {
	switch {
	case !restarts(set, t):
		return false
	case t.Owner != "":
		return Allowed(set, set.Tasks[t.Owner])
	case staysHere(set, t):
		return true
	case set.Services[t.Service].Spec.KeepsAddresses(): // its successor may have got them
		return false
	}
	for _, sidecar := range set.Tasks {
		if sidecar.Owner == t.ID && sidecar.Pinned() && restarts(set, sidecar) {
			return true
		}
	}
	return false
}

// restarts reports whether a task should run after a reboot, and needs no lease for that.
func restarts(set model.AssignmentSet, t model.Task) bool {
	wanted := !t.Standalone() && t.Desired == model.DesireRunning && !t.Status.State.Terminal()
	runsOnce := t.Spec.Restart.Condition == model.RestartNone || set.Services[t.Service].Spec.Mode.IsJob()
	return wanted && !runsOnce && t.Spec.OnNodeLoss() != model.NodeLossFence
}

func staysHere(set model.AssignmentSet, t model.Task) bool {
	switch {
	case t.Slot == 0:
		return true
	case Announced(set):
		return t.Pinned() // the managers move all other slots
	default:
		return t.OnNodeLoss() == model.NodeLossWait
	}
}

// Announced reports whether the managers know that the host shuts down.
func Announced(set model.AssignmentSet) bool {
	return set.Nodes[set.Self].Status.Stopping == model.StopsHost
}

// WithStopped returns the last set of a shutdown, plus the allowed tasks that the managers have stopped for it. before
// is the set from the beginning of the shutdown.
func WithStopped(set, before model.AssignmentSet) model.AssignmentSet {
	if !Announced(set) || before.Nodes[set.Self].Epoch != set.Nodes[set.Self].Epoch ||
		before.Cluster.Epoch != set.Cluster.Epoch || before.Cluster.Encryption.All != set.Cluster.Encryption.All ||
		set.EncryptsNetworkOf(before) {
		return set
	}
	known := set.Networks
	set.Tasks, set.Endpoints, set.Networks = maps.Clone(set.Tasks), maps.Clone(set.Endpoints), maps.Clone(known)
	set.Services, set.Nodes = maps.Clone(set.Services), maps.Clone(set.Nodes)
	before.Nodes = maps.Clone(before.Nodes)
	maps.Copy(before.Nodes, set.Nodes)
	for _, t := range before.Tasks {
		if Allowed(before, t) {
			restore(set, before, t)
		}
	}
	// A network leaves the set with the node's last task on it.
	restored := func(n model.NetworkID) bool { return known[n].ID == "" && set.Networks[n].ID != "" }
	for id, ep := range before.Endpoints {
		if ep.Node != set.Self && restored(ep.Network) {
			set.Endpoints[id] = ep
			fill(set.Nodes, before.Nodes, ep.Node)
			fill(set.Services, before.Services, ep.Service)
		}
	}
	return set
}

// restore adds a task of before to set, unless another slot has got one of its addresses.
func restore(set, before model.AssignmentSet, t model.Task) {
	var own, superseded []model.EndpointID
	for id, ep := range before.Endpoints {
		if ep.Task != t.ID {
			continue
		}
		own = append(own, id)
		has := func(a netip.Prefix) bool { return slices.Contains(ep.Addrs, a) }
		for _, other := range set.Endpoints {
			switch {
			case other.ID == id || other.Network != ep.Network || !slices.ContainsFunc(other.Addrs, has):
			case other.Service == t.Service && other.Slot == t.Slot && other.Node == "": // the slot keeps its addresses
				superseded = append(superseded, other.ID)
			default:
				return
			}
		}
	}
	for _, id := range superseded {
		delete(set.Endpoints, id)
	}
	for _, id := range own {
		set.Endpoints[id] = before.Endpoints[id]
		fill(set.Networks, before.Networks, before.Endpoints[id].Network)
	}
	set.Tasks[t.ID] = t
	fill(set.Services, before.Services, t.Service)
}

// fill copies an element if to lacks it.
func fill[K comparable, V any](to, from map[K]V, key K) {
	_, has := to[key]
	if v, ok := from[key]; ok && !has {
		to[key] = v
	}
}
