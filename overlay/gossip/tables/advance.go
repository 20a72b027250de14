package tables

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Advance returns a node's set with the endpoints, services, networks and nodes of newer tables. Its revision, its tasks,
// its own endpoints and its own node stay, because only a session changes them. So tables start and stop nothing, and
// are never acknowledged. Unchanged maps share memory with those of last, which keeps the next plan incremental.
func Advance(last, tables model.AssignmentSet) model.AssignmentSet {
	if _, isMember := tables.Nodes[last.Self]; !isMember {
		return last
	}
	next := last
	next.TablesRevision = tables.Revision
	kept := keptNetworks(last, tables)
	next.Networks = advanceNetworks(last, tables, kept)
	next.Cluster = advanceEncryption(last.Cluster, tables.Cluster, kept)

	// An address has one holder: first an endpoint of this node, then its holder in the tables, then a given-up endpoint.
	taken := addressSet{}
	next.Endpoints = map[model.EndpointID]model.PeerEndpoint{}
	addOwnEndpoints(next, last, tables, taken)
	next.Services = advanceServices(next, tables, taken)
	next.Nodes = advanceNodes(next, tables, taken)
	addRemoteEndpoints(next, tables, taken)
	addGivenUpEndpoints(next, last, tables, taken)
	preferKnownEndpoints(next, tables)

	d, _ := wire.DeltaOf(last, next)
	return d.Apply(last)
}

// keptNetworks returns the removed networks that the node is still on.
func keptNetworks(last, tables model.AssignmentSet) (kept []model.Network) {
	inUse := map[model.NetworkID]bool{}
	for _, ep := range last.Endpoints {
		if ep.Node == last.Self {
			inUse[ep.Network] = true
		}
	}
	for id, n := range last.Networks {
		_, exists := tables.Networks[id]
		if !exists && (inUse[id] || n.Spec.Ingress) {
			kept = append(kept, n)
		}
	}
	return kept
}

// advanceNetworks returns the networks of the last set, and those of the services on the routing mesh.
func advanceNetworks(last, tables model.AssignmentSet, kept []model.Network) map[model.NetworkID]model.Network {
	networks := map[model.NetworkID]model.Network{}
	for _, n := range kept {
		networks[n.ID] = n
	}
	canEncrypt := last.Nodes[last.Self].Description.CanEncrypt()
	add := func(id model.NetworkID) {
		n, exists := tables.Networks[id]
		was, had := last.Networks[id]
		// The managers may have reused the VNI or a subnet of a network that only this node still has.
		clashes := slices.ContainsFunc(kept, func(other model.Network) bool { return overlap(n, other) })
		switch {
		case !exists, n.Encrypted && !canEncrypt:
		case had && was.Meta.Updated == n.Meta.Updated:
			networks[id] = was // it has all its labels
		case !clashes:
			networks[id] = n
		case had && was.Encrypted == n.Encrypted:
			networks[id] = was
		}
	}
	for id := range last.Networks {
		add(id)
	}
	if _, hasMesh := last.IngressNetwork(); hasMesh {
		for _, v := range tables.Services {
			if v.OnMesh() {
				for _, a := range v.Spec.Networks {
					add(a.Network)
				}
			}
		}
	}
	return networks
}

// overlap reports whether two networks have the same VNI, or an address in common.
func overlap(a, b model.Network) bool {
	for _, sub := range a.Subnets {
		if slices.ContainsFunc(b.Subnets, func(other model.Subnet) bool { return other.Prefix.Overlaps(sub.Prefix) }) {
			return true
		}
	}
	return a.VNI != 0 && a.VNI == b.VNI
}

// advanceEncryption takes the settings of the tables. A kept network stays encrypted, although they lack it.
func advanceEncryption(last, tables model.ClusterView, kept []model.Network) model.ClusterView {
	next := last
	next.Encryption, next.EncryptedSubnets = tables.Encryption, slices.Clip(tables.EncryptedSubnets)
	for _, subnet := range last.EncryptedSubnets { // in their order, so that equal inputs give equal sets
		has := func(n model.Network) bool {
			_, ok := n.SubnetOf(subnet.Addr())
			return n.Encrypted && ok
		}
		if slices.ContainsFunc(kept, has) && !slices.ContainsFunc(tables.EncryptedSubnets, subnet.Overlaps) {
			next.EncryptedSubnets = append(next.EncryptedSubnets, subnet)
		}
	}
	keepsEncrypted := slices.ContainsFunc(kept, func(n model.Network) bool { return n.Encrypted })
	if keepsEncrypted && tables.Encryption.Port == 0 {
		next.Encryption = last.Encryption
	}
	return next
}

// addressSet has the addresses that are in use.
type addressSet map[networkAddr]bool

type networkAddr struct {
	network model.NetworkID
	addr    netip.Addr
}

// take adds the addresses of one holder. If one of them is in use, it adds none and returns false.
func (s addressSet) take(network model.NetworkID, addrs ...netip.Prefix) bool {
	if slices.ContainsFunc(addrs, func(p netip.Prefix) bool { return s[networkAddr{network, p.Addr()}] }) {
		return false
	}
	for _, p := range addrs {
		s[networkAddr{network, p.Addr()}] = true
	}
	return true
}

// isWanted reports whether an endpoint exists, and its task is meant to run.
func isWanted(ep model.PeerEndpoint) bool {
	return ep.ID != "" && ep.Desired == model.DesireRunning && !ep.State.Terminal()
}

// addOwnEndpoints keeps the endpoints of this node, even those that the managers have given up.
func addOwnEndpoints(next, last, tables model.AssignmentSet, taken addressSet) {
	for id, ep := range last.Endpoints {
		if _, known := next.Networks[ep.Network]; !known || ep.Node != last.Self {
			continue
		}
		if isWanted(ep) {
			now := tables.Endpoints[id]
			ep.LacksSidecar, ep.GivenUp = now.LacksSidecar, !isWanted(now) || now.Node != ep.Node
		}
		taken.take(ep.Network, ep.Addrs...)
		next.Endpoints[id] = ep
	}
}

// advanceServices returns the services that concern the node. next has the new networks, and the old services.
func advanceServices(next, tables model.AssignmentSet, taken addressSet) map[model.ServiceID]model.Service {
	services := map[model.ServiceID]model.Service{}
	hasTaskHere := map[model.ServiceID]bool{}
	for _, t := range next.Tasks {
		hasTaskHere[t.In()] = true
		// A removed service keeps its policy while its task is here, but loses its names, virtual IPs and ports.
		if v, had := next.Services[t.In()]; had {
			v.VIPs, v.Ports, v.Removing = nil, nil, true
			services[v.ID] = v
		}
	}
	_, hasMesh := next.IngressNetwork()
	isKnown := func(a model.NetworkAttachment) bool { return next.Networks[a.Network].ID != "" }
	for id, v := range tables.Services {
		was, had := next.Services[id]
		forwarded := hasMesh && v.OnMesh()
		if !had && !hasTaskHere[id] && !forwarded && !slices.ContainsFunc(v.Spec.Networks, isKnown) {
			continue
		}
		if had && was.Meta.Updated == v.Meta.Updated {
			v = was // it has all its labels
		}
		v.VIPs = takeVIPs(v.VIPs, taken)
		services[id] = v
	}
	return services
}

// takeVIPs returns the virtual IPs without those that an endpoint of this node still has.
func takeVIPs(vips []model.VIP, taken addressSet) (free []model.VIP) {
	for _, vip := range vips {
		if taken.take(vip.Network, netip.PrefixFrom(vip.Addr, vip.Addr.BitLen())) {
			free = append(free, vip)
		}
	}
	return free
}

// advanceNodes returns the nodes of the tables. next has the new networks, and the old nodes.
func advanceNodes(next, tables model.AssignmentSet, taken addressSet) map[model.NodeID]model.Node {
	ingress, _ := next.IngressNetwork()
	nodes := map[model.NodeID]model.Node{}
	for id, n := range tables.Nodes {
		was, had := next.Nodes[id]
		if id == next.Self {
			n = was
		}
		// A node without a session may still serve this one. Gossip and the probes decide that.
		if had && n.Status.State != model.NodeReady {
			n.Status = was.Status
		}
		if !taken.take(ingress.ID, n.Ingress...) && id != next.Self {
			n.Ingress = nil
		}
		nodes[id] = n
	}
	return nodes
}

// addRemoteEndpoints adds the endpoints that the tables have on other nodes, or on none yet.
func addRemoteEndpoints(next, tables model.AssignmentSet, taken addressSet) {
	for id, ep := range tables.Endpoints {
		_, known := next.Networks[ep.Network]
		_, isOwn := next.Endpoints[id]
		// An endpoint that the managers have placed here waits for its task, which only a session brings.
		if known && !isOwn && ep.Node != next.Self && taken.take(ep.Network, ep.Addrs...) {
			next.Endpoints[id] = ep
		}
	}
}
