package state

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A network's settings change in steps. UpdateNetwork stores what the user wants, and marks the network as Changing.
// Whenever all nodes have applied it, the allocator takes the next step, with AdvanceNetwork and ChangeEndpoint.

func (c UpdateNetwork) apply(x *tx) *Rejection {
	old, r := x.network(c.ID)
	if r != nil {
		return r
	}
	if c.Version != old.Meta.Updated {
		return reject(FailedPrecondition, "network %s was changed meanwhile: read it again and repeat the change",
			old.Spec.Name).because(wire.ReasonVersionChanged).about(old)
	}
	if r := x.checkNodeLevels(model.LiveLevel, "a change of a network's settings"); r != nil {
		return r
	}
	if !old.Allocated() {
		return reject(FailedPrecondition, "network %s has no subnet yet: try again in a moment", old.Spec.Name).
			about(old).because(wire.ReasonNotReady)
	}
	n := old
	n.Spec, n.Subnets = c.Spec, slices.Clone(n.Subnets)
	n.Changing = true
	n.Closing = n.Spec.Internal && old.ServesGateway()
	n.Switching = n.Switching || x.s.ShouldEncrypt(n) != n.Encrypted
	if err := n.Spec.Validate(); err != nil {
		return invalid(err)
	}
	if r := x.checkCanEncrypt(old, n); r != nil {
		return r
	}
	if r := x.checkExternalServicesOn(n); r != nil {
		return r
	}
	if r := x.setGateways(&n, c.Gateways); r != nil {
		return r
	}
	for _, config := range c.IPv6Subnets {
		sub := ipam.Make(config.Subnet, config, n.Spec.Internal)
		if r := x.checkNewSubnet(n, sub); r != nil {
			return r
		}
		sub.Adding = true
		n.Subnets = append(n.Subnets, sub)
	}

	for _, gateway := range c.Gateways {
		x.removeFreed(join(n.ID, addrKey(gateway)))
	}
	put(x, n)
	for _, gateway := range c.Gateways {
		x.skipGateway(n, gateway)
	}
	for _, v := range slices.Collect(x.s.ServicesByNetwork(n.ID)) {
		for _, t := range x.s.members(v.ID) {
			x.syncMembership(t) // its published ports may have to use another network
		}
	}
	return nil
}

// checkCanEncrypt refuses to begin the encryption of a network if a live node would lose it.
func (x *tx) checkCanEncrypt(old, n model.Network) *Rejection {
	if x.s.ShouldEncrypt(old) || !x.s.ShouldEncrypt(n) {
		return nil
	}
	cluster := x.s.cluster.v.Spec
	if err := cluster.Encryption.Validate(cluster.DataPathPort); err != nil {
		return invalid(err)
	}
	for node := range x.s.Nodes() {
		if why := whyCannotEncrypt(node); why != "" && isReadyOrDisconnected(node) {
			return reject(FailedPrecondition, "node %s would lose network %s: %s", node.Name(), n.Spec.Name, why).about(node)
		}
	}
	return nil
}

// checkExternalServicesOn refuses settings of a network with which an external service on it could not work.
func (x *tx) checkExternalServicesOn(n model.Network) *Rejection {
	routesPorts := func(a model.NetworkAttachment) bool {
		other, _ := x.s.Network(a.Network)
		return other.ID != n.ID && other.RoutesPorts()
	}
	for v := range x.s.ServicesByNetwork(n.ID) {
		switch {
		case v.Spec.Mode.OwnsTasks() || v.Removing:
		case !n.Spec.Attachable:
			return reject(FailedPrecondition, "network %s must stay attachable, because containers join service %s on it",
				n.Spec.Name, v.Spec.Name).about(v).field("attachable")
		case n.Spec.Internal && v.Spec.PublishesIngress() && !slices.ContainsFunc(v.Spec.Networks, routesPorts):
			return reject(FailedPrecondition, "network %s cannot become internal, because the ports of the external "+
				"service %s need its gateway: give that service another network first", n.Spec.Name, v.Spec.Name).
				about(v).field("internal")
		}
	}
	return nil
}

// setGateways gives each address to its subnet as the gateway. Afterwards a network that is not internal must have all.
func (x *tx) setGateways(n *model.Network, gateways []netip.Addr) *Rejection {
	for i, sub := range n.Subnets {
		at := slices.IndexFunc(gateways, sub.Prefix.Contains)
		switch {
		case at >= 0:
			if r := x.checkUnheld(*n, gateways[at], ""); r != nil {
				return r
			}
			n.Subnets[i].Gateway = gateways[at]
		case n.HasGateway() && !sub.Gateway.IsValid():
			return reject(FailedPrecondition, "subnet %s of network %s has no free address for a gateway: remove a task first",
				sub.Prefix, n.Spec.Name).about(*n)
		}
	}
	return nil
}

// skipGateway keeps a pool from giving out the address that has just become its subnet's gateway.
func (x *tx) skipGateway(n model.Network, gateway netip.Addr) {
	sub, _ := n.SubnetOf(gateway)
	p, _ := x.s.pools.get(poolKey(n.ID, sub))
	if p.nextUnused != gateway {
		return
	}
	p.nextUnused = ipam.Next(sub, gateway)
	x.s.pools.set(poolKey(n.ID, sub), p)
	x.advanceNextUnused(string(n.ID), p.nextUnused)
}

func (c AdvanceNetwork) apply(x *tx) *Rejection {
	n, r := x.network(c.ID)
	switch {
	case r != nil:
		return r
	case x.isDraftRevision(c.Version):
		// The same plan has changed the network. No node can have applied that, so the planner had none to wait for.
		if len(x.s.Lagging(n)) > 0 {
			return reject(FailedPrecondition, "a node has come back, and has yet to apply network %s", n.Spec.Name)
		}
	case n.Meta.Updated != c.Version:
		return reject(FailedPrecondition, "network %s was changed meanwhile", n.Spec.Name)
	}
	n.Changing, n.Switching, n.Closing, n.Encrypted = c.Changing, c.Switching, c.Closing, c.Encrypted
	put(x, n)
	return nil
}

func (c ChangeEndpoint) apply(x *tx) *Rejection {
	e, ok := x.s.Endpoint(c.ID)
	if !ok {
		return reject(NotFound, "endpoint %s does not exist", model.ShortID(c.ID))
	}
	n, _ := x.s.Network(e.Network)
	if c.DefaultRoute != e.DefaultRoute {
		// A user may have changed the network back since this was planned.
		_, hasRoute := x.s.routeEndpoint(e.Task)
		if c.DefaultRoute != n.HasGateway() || c.DefaultRoute && hasRoute {
			return reject(FailedPrecondition, "network %s was changed meanwhile", n.Spec.Name)
		}
		e.DefaultRoute = c.DefaultRoute
	}
	e.Addrs = slices.Concat(e.Addrs, c.AddAddrs)
	if r := x.checkAddrs(n, e.Addrs, holderEndpoint+string(e.ID)); r != nil && len(c.AddAddrs) > 0 {
		return r
	}
	put(x, e)
	return nil
}
