package local

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// maxFreed is the maximum number of freed addresses to remember for a network. Older ones are treated as if they had
// never been used.
const maxFreed = 1024

// newEndpoint returns an endpoint of a sandbox on a network, without addresses.
func (s State) newEndpoint(sb Sandbox, n Network, att model.NetworkAttachment, env Env) model.Endpoint {
	return model.Endpoint{
		ID: model.EndpointID(model.DeriveID("endpoint", string(sb.ID), string(n.ID))), Network: n.ID, Task: sb.ID, MAC: att.MAC,
		Aliases: slices.Clone(att.Aliases), Meta: model.Meta{CreatedAt: env.Now, UpdatedAt: env.Now},
	}
}

// usableBy returns the network with only the subnets in which a task gets addresses.
func (n Network) usableBy(t model.TaskSpec) Network {
	if t.DisablesIPv6() {
		is6 := func(sub model.Subnet) bool { return sub.Prefix.Addr().Is6() }
		n.Subnets = slices.DeleteFunc(slices.Clone(n.Subnets), is6)
	}
	return n
}

// InUse reports whether a sandbox's network stack is up. Only then are its addresses refused to others.
func (s State) InUse(sb Sandbox) bool { return sb.Active() || len(s.sharers(sb.ID)) > 0 }

// rivals returns the state with only the sandboxes whose addresses sb cannot have. Until it starts there are none,
// because Compose creates a container's successor before it stops that container.
func (s State) rivals(sb Sandbox) State {
	if !s.InUse(sb) {
		return State{}
	}
	out := State{Networks: s.Networks, Sandboxes: map[model.TaskID]Sandbox{}}
	for id, other := range s.Sandboxes {
		if !other.Active() {
			continue
		}
		out.Sandboxes[id] = other
		if owner, shares := s.Sandboxes[other.Spec.SharedWith]; shares {
			out.Sandboxes[owner.ID] = owner
		}
	}
	delete(out.Sandboxes, sb.ID)
	return out
}

// claimAddrs returns the endpoints of a sandbox that starts. If another has taken an address meanwhile, a dynamic one
// is replaced, and a fixed one is an error.
func (s State) claimAddrs(sb Sandbox) ([]model.Endpoint, error) {
	out := slices.Clone(sb.Endpoints)
	for i, ep := range out {
		n, known := s.Networks[ep.Network]
		if !known || driver.Of(n.Network).Addresses == driver.Theirs {
			continue
		}
		var err error
		out[i], err = s.allocate(sb, ep, sb.Spec.Networks[sb.attachmentIndex(n.ID)])
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// allocate assigns addresses to an endpoint. A requested address takes precedence, then the one that it has, then the
// lowest that was never used, then the one that has been free for the longest time, and last that of a stopped sandbox.
func (s State) allocate(sb Sandbox, ep model.Endpoint, att model.NetworkAttachment) (model.Endpoint, error) {
	n := s.Networks[ep.Network].usableBy(sb.Spec.Task)
	for _, want := range att.Addrs {
		if !slices.ContainsFunc(n.Subnets, func(sub model.Subnet) bool { return sub.Prefix.Contains(want) }) {
			return ep, refuse(Invalid, "address %s is outside network %s: it has %s", want, n.Spec.Name, prefixes(n))
		}
	}
	rivals := s.rivals(sb)
	taken := rivals.held(n.ID)
	had := ep.Addrs
	ep.Addrs = nil
	for _, sub := range n.Subnets {
		addr, err := fixed(sub, n, att, taken)
		if err != nil {
			return ep, err
		}
		addr = cmp.Or(addr, kept(sub, had, taken))
		if !addr.IsValid() {
			addr = cmp.Or(choose(sub, n.Freed, s.held(n.ID)), choose(sub, n.Freed, taken))
		}
		if !addr.IsValid() {
			return ep, refuse(Refused, "network %s has no free address left in %s: remove a container, or make a larger network", n.Spec.Name, sub.Prefix)
		}
		ep.Addrs = append(ep.Addrs, netip.PrefixFrom(addr, sub.Prefix.Bits()))
	}
	ep.MAC = cmp.Or(att.MAC, model.MACFor(ep.Addrs[0].Addr()))
	for _, other := range rivals.Sandboxes { // at most one sandbox has it
		for _, have := range other.Endpoints {
			if have.Network == n.ID && have.MAC == ep.MAC {
				return ep, refuse(Refused, "Ethernet address %s is taken on network %s by container %s", ep.MAC, n.Spec.Name, other.Spec.Name)
			}
		}
	}
	return ep, nil
}

// held returns the allocated addresses of a network, with the names of their owners.
func (s State) held(id model.NetworkID) map[netip.Addr]string {
	out := map[netip.Addr]string{}
	for t, addrs := range s.Networks[id].Tasks {
		for _, p := range addrs {
			out[p.Addr()] = model.ShortID(t)
		}
	}
	for _, sb := range s.Sandboxes {
		for _, ep := range sb.Endpoints {
			if ep.Network != id {
				continue
			}
			for _, p := range ep.Addrs {
				out[p.Addr()] = sb.Spec.Name
			}
		}
	}
	return out
}

// fixed returns the requested address in the subnet, or the zero Addr.
func fixed(sub model.Subnet, n Network, att model.NetworkAttachment, held map[netip.Addr]string) (netip.Addr, error) {
	for _, want := range att.Addrs {
		if !sub.Prefix.Contains(want) {
			continue
		}
		if why := ipam.Reserved(sub, want); why != "" {
			return netip.Addr{}, refuse(Refused, "address %s of network %s is kept for its %s: choose another", want, n.Spec.Name, why)
		}
		if holder, taken := held[want]; taken {
			return netip.Addr{}, refuse(Refused, "address %s of network %s is taken by container %s: choose another", want, n.Spec.Name, holder)
		}
		return want, nil
	}
	return netip.Addr{}, nil
}

// kept returns an endpoint's address in the subnet, or the zero Addr if it has none or that is taken.
func kept(sub model.Subnet, had []netip.Prefix, taken map[netip.Addr]string) netip.Addr {
	for _, p := range had {
		if _, lost := taken[p.Addr()]; !lost && sub.Prefix.Contains(p.Addr()) {
			return p.Addr()
		}
	}
	return netip.Addr{}
}

// choose returns a free address, or the zero Addr if there is none.
func choose(sub model.Subnet, freed []netip.Addr, held map[netip.Addr]string) netip.Addr {
	rests := make(map[netip.Addr]bool, len(freed))
	for _, a := range freed {
		rests[a] = true
	}
	for a := ipam.First(sub); a.IsValid(); a = ipam.Next(sub, a) {
		if _, taken := held[a]; !taken && !rests[a] {
			return a
		}
	}
	for _, a := range freed {
		if _, taken := held[a]; !taken && ipam.InRange(sub, a) {
			return a
		}
	}
	return netip.Addr{}
}

// free releases the addresses of an endpoint.
func (s State) free(ep model.Endpoint) State {
	n, ok := s.Networks[ep.Network]
	if !ok || n.Conf != "" {
		return s
	}
	n.Freed = slices.Clone(n.Freed)
	for _, p := range ep.Addrs {
		n.Freed = append(slices.DeleteFunc(n.Freed, func(a netip.Addr) bool { return a == p.Addr() }), p.Addr())
	}
	n.Freed = n.Freed[max(0, len(n.Freed)-maxFreed):]
	return s.withNetwork(n)
}

func prefixes(n Network) string {
	out := ""
	for i, sub := range n.Subnets {
		if i > 0 {
			out += " and "
		}
		out += sub.Prefix.String()
	}
	return out
}
