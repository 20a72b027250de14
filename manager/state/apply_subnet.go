package state

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A subnet is added in two steps, because a sandbox needs its route before anybody has an address there. It is removed
// in two steps, because its addresses stay with their holders. Users take the first step, the allocator the second.

func (c ChangeSubnets) apply(x *tx) *Rejection {
	was, r := x.network(c.ID)
	if r != nil {
		return r
	}
	if !was.Allocated() {
		return reject(FailedPrecondition, "network %s has no subnet yet: try again in a moment", was.Spec.Name).
			about(was).because(wire.ReasonNotReady)
	}
	if len(c.SetAside) > 0 {
		return x.setAside(was, c.SetAside)
	}
	if was.Spec.LAN {
		return reject(FailedPrecondition, "network %s has the subnets of its LAN: only overlay networks change theirs",
			was.Spec.Name).about(was)
	}
	n := was
	n.Subnets, n.Spec.IPAM = slices.Clone(n.Subnets), slices.Clone(n.Spec.IPAM)
	for _, wish := range c.Add {
		if slices.Contains(c.Remove, wish.Subnet) {
			return reject(InvalidArgument, "subnet %s is both added and removed: leave one out", wish.Subnet)
		}
		if r := x.addSubnet(&n, wish); r != nil {
			return r
		}
	}
	for _, p := range c.Remove {
		if r := removeSubnet(&n, p); r != nil {
			return r
		}
		if r := x.checkNoneChosen(n, p); r != nil {
			return r
		}
	}
	same := func(a, b swarmnet.Subnet) bool { return a.Adding == b.Adding && a.Removing == b.Removing }
	if slices.EqualFunc(was.Subnets, n.Subnets, same) {
		return nil
	}
	if len(n.Subnets) > len(was.Subnets) {
		if r := x.needNodes(swarmnet.SubnetsLevel, "a further subnet"); r != nil {
			return r
		}
	}
	slices.SortStableFunc(n.Subnets, func(a, b swarmnet.Subnet) int {
		return cmp.Compare(a.Prefix.Addr().BitLen(), b.Prefix.Addr().BitLen())
	})
	put(x, n)
	return nil
}

func subnetIndex(n *swarmnet.Network, p netip.Prefix) int {
	return slices.IndexFunc(n.Subnets, func(sub swarmnet.Subnet) bool { return sub.Prefix.Overlaps(p) })
}

func (x *tx) addSubnet(n *swarmnet.Network, wish swarmnet.IPAMConfig) *Rejection {
	p, name := wish.Subnet, n.Spec.Name
	switch err := wish.Validate(); {
	case err != nil:
		return invalid(err)
	case !p.IsValid():
		return reject(InvalidArgument, "network %s needs a subnet", name)
	case !slices.Contains(n.Families(), p.Addr().Is6()):
		return reject(FailedPrecondition, "network %s has no IPv6, and running tasks cannot get it: "+
			"make a network with --ipv6", name).about(*n)
	}
	sub, i := ipam.Make(p, wish, n.Spec.Internal), subnetIndex(n, p)
	if i < 0 {
		if r := x.checkNewSubnet(*n, sub); r != nil {
			return r
		}
		sub.Adding = true
		n.Subnets, n.Spec.IPAM = append(n.Subnets, sub), append(n.Spec.IPAM, wish)
		return nil
	}
	has := &n.Subnets[i]
	plain := !wish.Gateway.IsValid() && !wish.Range.IsValid() && len(wish.Aux) == 0
	switch {
	case has.Prefix != p:
		return reject(FailedPrecondition, "subnet %s overlaps %s of network %s: choose another", p, has.Prefix, name).
			because(wire.ReasonInUse).about(*n)
	case !plain && (has.Gateway != sub.Gateway || has.Range != sub.Range || !maps.Equal(has.Aux, sub.Aux)):
		return reject(FailedPrecondition, "network %s has subnet %s with other settings, which cannot be changed",
			name, p).about(*n)
	case has.Removing:
		has.Adding, has.Removing = true, false // it may never have been open
		wish = swarmnet.IPAMConfig{Subnet: p, Gateway: wish.Gateway, Range: has.Range, Aux: has.Aux}
		n.Spec.IPAM = append(n.Spec.IPAM, wish)
	}
	return nil
}

func removeSubnet(n *swarmnet.Network, p netip.Prefix) *Rejection {
	i := subnetIndex(n, p)
	if i < 0 || n.Subnets[i].Prefix != p {
		var has []string
		for _, sub := range n.Subnets {
			has = append(has, sub.Prefix.String())
		}
		return reject(FailedPrecondition, "network %s has no subnet %s: it has %s",
			n.Spec.Name, p, fewOf(has)).about(*n)
	}
	n.Subnets[i].Adding, n.Subnets[i].Removing = false, true
	n.Spec.IPAM = slices.DeleteFunc(n.Spec.IPAM, func(c swarmnet.IPAMConfig) bool { return c.Subnet == p })
	stays := func(sub swarmnet.Subnet) bool { return !sub.Removing && sub.Prefix.Addr().Is6() == p.Addr().Is6() }
	if !slices.ContainsFunc(n.Subnets, stays) {
		return reject(FailedPrecondition, "subnet %s is the last of its family in network %s: first %s",
			p, n.Spec.Name, ipam.Room{IPv6: p.Addr().Is6()}.Cure(n.Spec.Name)).about(*n)
	}
	return nil
}

func (c FinishSubnets) apply(x *tx) *Rejection {
	n, r := x.network(c.ID)
	switch {
	case r != nil:
		return r
	case n.Meta.Updated != c.Version:
		return reject(FailedPrecondition, "network %s was changed meanwhile", n.Spec.Name)
	}
	var left []swarmnet.Subnet
	for _, sub := range n.Subnets {
		switch {
		case !slices.Contains(c.Subnets, sub.Prefix):
		case !sub.Removing:
			sub.Adding = false
		default:
			if until, held := x.s.SubnetBusy(n.ID, sub); held || until.After(x.m.At) {
				return reject(FailedPrecondition, "subnet %s of network %s is in use", sub.Prefix, n.Spec.Name)
			}
			continue
		}
		left = append(left, sub)
	}
	n.Subnets = left
	put(x, n)
	return nil
}
