package state

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A sandbox is a container that a user runs on a node; messages call it a container. The state stores it as a
// standalone Task, which has no service and keeps the sandbox's own name in ServiceName. A sandbox may join an external
// service, which is then its Task.Member: see member.go.

func (c CreateAttachment) apply(x *tx) *Rejection {
	if !model.ValidID(c.Sandbox) {
		return reject(InvalidArgument, "%q is not the id of a container", c.Sandbox)
	}
	if err := model.ValidateSandboxName(c.Name); err != nil {
		return invalid(err)
	}
	if err := c.Attachment.Validate(); err != nil {
		return invalid(err)
	}
	if _, r := x.node(c.Node); r != nil {
		return r
	}
	n, r := x.network(c.Attachment.Network)
	if r != nil {
		return r
	}
	t, exists := x.s.Task(c.Sandbox)
	switch {
	case exists && !t.Standalone(): // a user connects one task of a service to a further network
		return c.connectTask(x, t, n)
	case exists && t.Node != c.Node:
		return reject(AlreadyExists, "container %s is on another node", t.Name())
	case !exists:
		t = model.Task{ID: c.Sandbox, ServiceName: c.Name, Node: c.Node, Desired: model.DesireRunning,
			Status: model.TaskStatus{State: model.TaskAssigned, At: x.m.At}}
		t.Spec.Hostname = model.FitHostname(c.Hostname)
	}
	if c.Rename {
		t.ServiceName, t.Spec.Hostname = c.Name, model.FitHostname(c.Hostname)
	}
	if t, r = x.joinService(t, n, c.Service); r != nil {
		return r
	}
	for _, e := range x.s.endpointsOf(t.ID) {
		if e.Network == n.ID {
			return c.acceptRepeated(x, t, n, e)
		}
	}
	e, r := c.newEndpoint(x, t, n)
	if r != nil {
		return r
	}
	t.Networks = append(slices.Clip(t.Networks), c.Attachment)
	put(x, t)
	put(x, e)
	x.syncMembership(t)
	x.result.ID = string(e.ID)
	return nil
}

// newEndpoint builds the endpoint of an attachment and chooses its addresses and MAC.
func (c CreateAttachment) newEndpoint(x *tx, t model.Task, n model.Network) (e model.Endpoint, r *Rejection) {
	if r := checkAttachable(n); r != nil {
		return e, r
	}
	node, _ := x.s.Node(c.Node)
	why := whyTooOldForNetwork(node, n)
	if n.Encrypted && why == "" {
		why = whyCannotEncrypt(node)
	}
	if why != "" {
		return e, reject(FailedPrecondition, "node %s cannot be on network %s: %s", node.Name(), n.Spec.Name, why)
	}
	if r := c.checkOnLAN(x, t, n); r != nil {
		return e, r
	}
	addrs, r := x.attachmentAddrs(n, c.Attachment.Addrs)
	if r != nil {
		return e, r
	}
	mac := c.Attachment.MAC
	if mac.IsZero() {
		mac = model.MACFor(addrs[0].Addr())
	} else if r := x.checkMACFree(n, mac, addrs); r != nil {
		return e, r
	}
	return model.Endpoint{
		ID:      model.EndpointIDOf(t.ID, n.ID),
		Network: n.ID, Task: t.ID, Node: t.Node, MAC: mac, Addrs: addrs, Aliases: c.Attachment.Aliases,
	}, nil
}

// acceptRepeated handles a command for an attachment that already exists. It accepts the command if the settings are
// the same, and rejects it otherwise. The sandbox may join a service and, with Rename, get other names. A repeated
// command may contain the addresses that were chosen for the first one.
func (c CreateAttachment) acceptRepeated(x *tx, t model.Task, n model.Network, e model.Endpoint) *Rejection {
	namesMatch := t.ServiceName == c.Name && (c.Rename || slices.Equal(e.Aliases, c.Attachment.Aliases))
	macMatches := c.Attachment.MAC.IsZero() || c.Attachment.MAC == e.MAC
	same := namesMatch && macMatches
	for _, a := range c.Attachment.Addrs {
		same = same && slices.ContainsFunc(e.Addrs, func(p netip.Prefix) bool { return p.Addr() == a })
	}
	if !same {
		return reject(AlreadyExists, "container %s is on network %s already, with other settings: disconnect it first", t.Name(), n.Spec.Name)
	}
	if c.Rename {
		t.Networks, e.Aliases = slices.Clone(t.Networks), c.Attachment.Aliases
		for i, a := range t.Networks {
			if a.Network == n.ID {
				t.Networks[i].Aliases = e.Aliases
			}
		}
		put(x, e)
	}
	if stored, _ := x.s.Task(t.ID); stored.Member != t.Member || c.Rename {
		put(x, t)
		x.syncMembership(t)
	}
	x.result.ID = string(e.ID)
	return nil
}

// checkAttachable refuses a network that a sandbox cannot be attached to now.
func checkAttachable(n model.Network) *Rejection {
	switch {
	case n.Spec.Ingress:
		return reject(FailedPrecondition, "network %s carries the routing mesh: no container can be on it", n.Spec.Name)
	case !n.Spec.Attachable:
		return reject(FailedPrecondition, "network %s is not attachable: run a service on it, or make an attachable one", n.Spec.Name).about(n).field("attachable")
	case !n.Allocated():
		return reject(FailedPrecondition, "network %s has no subnet yet: try again in a moment; if it stays so, the cluster's address pools are used up", n.Spec.Name).about(n).because(wire.ReasonNotReady)
	}
	return nil
}

// attachmentAddrs returns one address for each family of a network: the requested address, or else the next free one. A
// requested address may be used even during its reuse delay, or if its subnet is being removed.
func (x *tx) attachmentAddrs(n model.Network, requested []netip.Addr) ([]netip.Prefix, *Rejection) {
	const newHolder = "" // the endpoint does not exist yet, so it holds nothing
	for _, a := range requested {
		if r := x.checkUnheld(n, a.Unmap(), newHolder); r != nil {
			return nil, r
		}
	}
	var out []netip.Prefix
	for _, is6 := range n.Families() {
		a, reusableAt := x.s.FreeAddr(n.ID, is6, x.m.At)
		if i := slices.IndexFunc(requested, func(a netip.Addr) bool { return a.Unmap().Is6() == is6 }); i >= 0 {
			a = requested[i].Unmap()
		}
		sub, _ := n.SubnetOf(a)
		switch {
		case !a.IsValid() && reusableAt.IsZero():
			return nil, reject(FailedPrecondition, "%s", x.s.WhyFull(n, is6))
		case !a.IsValid():
			// All free addresses are still in their reuse delay.
			text := fmt.Sprintf("network %s has no free address: the next one has rested in %s",
				n.Spec.Name, reusableAt.Sub(x.m.At))
			if x.s.Level() >= model.SubnetsLevel && !n.Spec.LAN {
				text += "; or " + ipam.Room{IPv6: is6}.Cure(n.Spec.Name)
			}
			return nil, reject(FailedPrecondition, "%s", text)
		case sub.Adding:
			return nil, reject(FailedPrecondition, "the nodes are still learning subnet %s of network %s: "+
				"try again in a moment", sub.Prefix, n.Spec.Name).about(n).because(wire.ReasonNotReady)
		}
		out = append(out, netip.PrefixFrom(a, sub.Prefix.Bits()))
	}
	return out, nil
}

// checkMACFree checks a MAC that a user requests. No endpoint of the network may have it, and it may not be the MAC
// that belongs to another address of the network.
func (x *tx) checkMACFree(n model.Network, mac model.MAC, ownAddrs []netip.Prefix) *Rejection {
	if mac == model.GatewayMAC(n.VNI) {
		return reject(FailedPrecondition, "Ethernet address %s is the gateway's of network %s: choose another", mac, n.Spec.Name)
	}
	for e := range x.s.EndpointsByNetwork(n.ID) {
		if e.MAC == mac {
			return reject(FailedPrecondition, "Ethernet address %s of network %s is held by %s",
				mac, n.Spec.Name, x.s.describeHolder(holderEndpoint+string(e.ID)))
		}
	}
	// model.MACFor derives the MAC of an IPv4 address: 02:42, followed by the address.
	if mac[0] != 0x02 || mac[1] != 0x42 {
		return nil
	}
	a := netip.AddrFrom4([4]byte(mac[2:]))
	if _, inside := x.s.subnetOf(string(n.ID), a); inside &&
		!slices.ContainsFunc(ownAddrs, func(p netip.Prefix) bool { return p.Addr() == a }) {
		return reject(FailedPrecondition, "Ethernet address %s of network %s goes with the address %s: choose another", mac, n.Spec.Name, a)
	}
	return nil
}

func (c RemoveAttachment) apply(x *tx) *Rejection {
	if c.Sandbox == "" { // all sandboxes of the node
		for _, t := range x.sandboxesOn(c.Node) {
			x.detachSandbox(t, c.Network)
		}
		return nil
	}
	t, ok := x.s.Task(c.Sandbox)
	switch {
	case !ok:
		return nil // it is gone already
	case !t.Standalone() && t.Node != c.Node:
		return nil // a service's task on another node is left alone
	case !t.Standalone():
		return x.disconnectTask(t, c.Network)
	case t.Node != c.Node:
		return reject(FailedPrecondition, "container %s is on another node", t.Name())
	}
	x.detachSandbox(t, c.Network)
	return nil
}

// allNetworks stands for every network of a sandbox.
const allNetworks model.NetworkID = ""

// detachSandbox removes a sandbox from one network, or from allNetworks. It deletes the task with its last network.
func (x *tx) detachSandbox(t model.Task, network model.NetworkID) {
	isDetached := func(n model.NetworkID) bool { return network == allNetworks || n == network }
	remaining := slices.DeleteFunc(slices.Clone(t.Networks), func(a model.NetworkAttachment) bool {
		return isDetached(a.Network)
	})
	if len(remaining) == len(t.Networks) {
		return
	}
	for _, e := range x.s.endpointsOf(t.ID) {
		if isDetached(e.Network) {
			remove[model.Endpoint](x, e.ID)
		}
	}
	t.Networks = remaining
	if len(remaining) == 0 {
		remove[model.Task](x, t.ID)
		return
	}
	// The sandbox was drained for this detach. It accepts connections again through its other networks.
	if t.Desired == model.DesireDraining {
		t = x.withBalancingChange(t)
		t.Desired = model.DesireRunning
	}
	put(x, t)
	x.syncMembership(t)
}

// sandboxesOn returns the sandboxes of a node that are on networks of the cluster.
func (x *tx) sandboxesOn(n model.NodeID) []model.Task {
	var out []model.Task
	for t := range x.s.StandaloneTasks(n) {
		out = append(out, t)
	}
	return out
}

// describeSandbox describes a sandbox and its node, for messages.
func (s *State) describeSandbox(t model.Task) string {
	if n, ok := s.Node(t.Node); ok {
		return fmt.Sprintf("container %s on node %s", t.Name(), n.Name())
	}
	return "sandbox " + t.Name()
}
