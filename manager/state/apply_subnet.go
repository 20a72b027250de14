package state

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A subnet is added in two steps, because every sandbox needs a route to it before any of its addresses is given out.
// It is removed in two steps, because its addresses stay with their holders. A user or the allocator takes the first
// step with ChangeSubnets, and the allocator the second with FinishSubnets.

func (c ChangeSubnets) apply(x *tx) *Rejection {
	old, r := x.network(c.ID)
	if r != nil {
		return r
	}
	if !old.Allocated() {
		return reject(FailedPrecondition, "network %s has no subnet yet: try again in a moment", old.Spec.Name).
			about(old).because(wire.ReasonNotReady)
	}
	// SetAside is a separate use of this command, which changes no subnet. It keeps addresses free that a client is
	// about to give to services as static ones.
	if len(c.SetAside) > 0 {
		return x.setAside(old, c.SetAside)
	}
	if old.Spec.LAN {
		return reject(FailedPrecondition, "network %s has the subnets of its LAN: only overlay networks change theirs",
			old.Spec.Name).about(old)
	}
	n := old
	n.Subnets, n.Spec.IPAM = slices.Clone(n.Subnets), slices.Clone(n.Spec.IPAM)
	for _, config := range c.Add {
		if slices.Contains(c.Remove, config.Subnet) {
			return reject(InvalidArgument, "subnet %s is both added and removed: leave one out", config.Subnet)
		}
		if r := x.addSubnet(&n, config); r != nil {
			return r
		}
	}
	isAutomatic := func(config model.IPAMConfig) bool { return slices.Contains(c.Automatic, config.Subnet) }
	n.Spec.IPAM = slices.DeleteFunc(n.Spec.IPAM, isAutomatic)
	for _, p := range c.Remove {
		if r := removeSubnet(&n, p); r != nil {
			return r
		}
		if r := x.checkNoneChosen(n, p); r != nil { // no service may have a static address in it
			return r
		}
	}
	sameStage := func(a, b model.Subnet) bool { return a.Adding == b.Adding && a.Removing == b.Removing }
	sameSubnet := func(a, b model.IPAMConfig) bool { return a.Subnet == b.Subnet }
	if slices.EqualFunc(old.Subnets, n.Subnets, sameStage) && slices.EqualFunc(old.Spec.IPAM, n.Spec.IPAM, sameSubnet) {
		return nil // nothing has changed
	}
	if len(n.Subnets) > len(old.Subnets) {
		if r := x.checkNodeLevels(model.SubnetsLevel, "a further subnet"); r != nil {
			return r
		}
	}
	// IPv4 subnets come first.
	slices.SortStableFunc(n.Subnets, func(a, b model.Subnet) int {
		return cmp.Compare(a.Prefix.Addr().BitLen(), b.Prefix.Addr().BitLen())
	})
	put(x, n)
	return nil
}

// subnetIndex returns the index of the first of a network's subnets that overlaps p, or -1.
func subnetIndex(n *model.Network, p netip.Prefix) int {
	return slices.IndexFunc(n.Subnets, func(sub model.Subnet) bool { return sub.Prefix.Overlaps(p) })
}

// addSubnet adds a subnet to n as Adding. If n has the subnet and is removing it, the removal is cancelled. If swarmnet
// has chosen it, it counts as named from now on.
func (x *tx) addSubnet(n *model.Network, config model.IPAMConfig) *Rejection {
	p, name := config.Subnet, n.Spec.Name
	switch err := config.Validate(); {
	case err != nil:
		return invalid(err)
	case !p.IsValid():
		return reject(InvalidArgument, "network %s needs a subnet", name)
	case !slices.Contains(n.Families(), p.Addr().Is6()):
		return reject(FailedPrecondition, "network %s has no IPv6, and running tasks cannot get it: "+
			"make a network with --ipv6", name).about(*n)
	}
	sub, i := ipam.Make(p, config, n.Spec.Internal), subnetIndex(n, p)
	if i < 0 {
		if r := x.checkNewSubnet(*n, sub); r != nil {
			return r
		}
		sub.Adding = true
		n.Subnets, n.Spec.IPAM = append(n.Subnets, sub), append(n.Spec.IPAM, config)
		return nil
	}
	existing := &n.Subnets[i]
	onlyPrefix := !config.Gateway.IsValid() && !config.Range.IsValid() && len(config.Aux) == 0
	switch {
	case existing.Prefix != p:
		return reject(FailedPrecondition, "subnet %s overlaps %s of network %s: choose another", p, existing.Prefix, name).
			because(wire.ReasonInUse).about(*n)
	case !onlyPrefix &&
		(existing.Gateway != sub.Gateway || existing.Range != sub.Range || !maps.Equal(existing.Aux, sub.Aux)):
		return reject(FailedPrecondition, "network %s has subnet %s with other settings, which cannot be changed",
			name, p).about(*n)
	case existing.Removing:
		// The subnet is added in two steps again, because its removal may have begun before the nodes had learnt it.
		existing.Adding, existing.Removing = true, false
		// removeSubnet has deleted its entry from the spec. Restore that with the range and aux addresses that the
		// subnet has, even if the request has only the prefix.
		config = model.IPAMConfig{Subnet: p, Gateway: config.Gateway, Range: existing.Range, Aux: existing.Aux}
		n.Spec.IPAM = append(n.Spec.IPAM, config)
	case n.IsAutomatic(*existing) && x.s.Level() >= model.LiveLevel:
		isRequest := func(c model.IPAMConfig) bool { return !c.Subnet.IsValid() } // for any free subnet
		n.Spec.IPAM = append(slices.DeleteFunc(n.Spec.IPAM, isRequest), config)
	}
	return nil
}

// removeSubnet marks a subnet of n as Removing. It refuses the last one of an address family.
func removeSubnet(n *model.Network, p netip.Prefix) *Rejection {
	i := subnetIndex(n, p)
	if i < 0 || n.Subnets[i].Prefix != p {
		var prefixes []string
		for _, sub := range n.Subnets {
			prefixes = append(prefixes, sub.Prefix.String())
		}
		return reject(FailedPrecondition, "network %s has no subnet %s: it has %s",
			n.Spec.Name, p, shortList(prefixes)).about(*n)
	}
	n.Subnets[i].Adding, n.Subnets[i].Removing = false, true
	n.Spec.IPAM = slices.DeleteFunc(n.Spec.IPAM, func(c model.IPAMConfig) bool { return c.Subnet == p })
	staysInFamily := func(sub model.Subnet) bool { return !sub.Removing && sub.Prefix.Addr().Is6() == p.Addr().Is6() }
	if !slices.ContainsFunc(n.Subnets, staysInFamily) {
		return reject(FailedPrecondition, "subnet %s is the last of its family in network %s: first %s",
			p, n.Spec.Name, ipam.Room{IPv6: p.Addr().Is6()}.Cure(n.Spec.Name)).about(*n)
	}
	return nil
}

// maxFormerSubnets limits Network.FormerSubnets.
const maxFormerSubnets = 16

func (c FinishSubnets) apply(x *tx) *Rejection {
	n, r := x.network(c.ID)
	switch {
	case r != nil:
		return r
	case x.isDraftRevision(c.Version):
		// The same plan has changed the network. No node can have applied that, so the planner had none to wait for.
		opens := func(sub model.Subnet) bool { return sub.Adding && slices.Contains(c.Subnets, sub.Prefix) }
		if slices.ContainsFunc(n.Subnets, opens) && len(x.s.Unaware(n)) > 0 {
			return reject(FailedPrecondition, "a node has joined network %s, and has yet to learn its subnets", n.Spec.Name)
		}
	case n.Meta.Updated != c.Version:
		return reject(FailedPrecondition, "network %s was changed meanwhile", n.Spec.Name)
	}
	var remaining []model.Subnet
	for _, sub := range n.Subnets {
		switch {
		case !slices.Contains(c.Subnets, sub.Prefix): // not named, so it stays as it is
		case !sub.Removing:
			sub.Adding = false // it gives out addresses from now on
		default:
			// It goes only if none of its addresses is held, or in its reuse delay.
			if until, held := x.s.SubnetBusy(n.ID, sub); held || until.After(x.m.At) {
				return reject(FailedPrecondition, "subnet %s of network %s is in use", sub.Prefix, n.Spec.Name)
			}
			if x.s.Level() >= model.LiveLevel {
				kept := n.FormerSubnets[max(0, len(n.FormerSubnets)+1-maxFormerSubnets):]
				n.FormerSubnets = append(slices.Clip(kept), sub.Prefix)
			}
			continue // drop it
		}
		remaining = append(remaining, sub)
	}
	n.Subnets = remaining
	put(x, n)
	return nil
}
