package local

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/driver"
)

// Published ports are chosen from here on: the dynamic ports of RFC 6335 section 6.
const firstPort = 49152

// ports returns the published ports of a sandbox at its start, in the order of its spec. If one is in use, it returns
// an error. Fixed ports are assigned first, then those from a range.
func (s State) ports(sb Sandbox, env Env) ([]swarmnet.PortSpec, error) {
	wanted := slices.Clone(sb.Spec.Ports)
	binding := s.hostBinding(sb)
	for i, p := range wanted {
		wanted[i].HostIP = cmp.Or(p.HostIP, binding)
	}
	out := make([]swarmnet.PortSpec, len(sb.Spec.Ports))
	own := portsByNumber{}
	for i, p := range wanted {
		if p.Published == 0 || p.PublishedTo != 0 {
			continue
		}
		if who := s.portHolder(sb.ID, p, own, env); who != "" {
			return nil, refuse(Refused, "port %d/%s of this host is taken by %s: publish another", p.Published, p.Protocol, who)
		}
		out[i], own[p.Published] = p, append(own[p.Published], p)
	}
	for _, some := range []bool{true, false} {
		for i, p := range wanted {
			if some != (p.PublishedTo != 0) || !some && p.Published != 0 {
				continue
			}
			got, err := s.choosePort(sb, p, own, env)
			if err != nil {
				return nil, err
			}
			out[i], own[got.Published] = got, append(own[got.Published], got)
		}
	}
	return out, nil
}

// hostBinding returns the host's address for ports that name none, or the zero Addr for all addresses. Of the node's
// own networks, the one that is preferred for the default route decides, or else the first.
func (s State) hostBinding(sb Sandbox) netip.Addr {
	var decides swarmnet.NetworkID
	for _, ep := range sb.Endpoints {
		if decides == "" || ep.DefaultRoute {
			decides = ep.Network
		}
	}
	if sb.Adoption != nil { // a claim gets its ports before its endpoint
		for _, c := range sb.Adoption.Claims {
			decides = cmp.Or(decides, c.Network)
		}
	}
	addr, _ := netip.ParseAddr(s.Networks[decides].Spec.Options[driver.HostBinding])
	if addr.IsUnspecified() {
		return netip.Addr{}
	}
	return addr
}

// portsByNumber has ports by their published number, because only those with the same one can clash.
type portsByNumber map[uint16][]swarmnet.PortSpec

// choosePort returns the first free port of a range.
func (s State) choosePort(sb Sandbox, p swarmnet.PortSpec, own portsByNumber, env Env) (swarmnet.PortSpec, error) {
	first, last := int(p.Published), int(p.PublishedTo)
	if p.Published == 0 {
		first, last = firstPort, 1<<16-1
	}
	who := ""
	for n := first; n <= last; n++ {
		try := p
		try.Published, try.PublishedTo = uint16(n), 0
		holder := s.portHolder(sb.ID, try, own, env)
		if holder == "" {
			return try, nil
		}
		if who == "" {
			who = holder
		}
	}
	return p, refuse(Refused, "no port from %d to %d/%s of this host is free, the first is taken by %s: name one", first, last, p.Protocol, who)
}

func (s State) portHolder(id swarmnet.TaskID, p swarmnet.PortSpec, own portsByNumber, env Env) string {
	for _, q := range own[p.Published] {
		if p.Clashes(q) {
			return "another port of the same container"
		}
	}
	holder := ""
	for _, other := range s.Sandboxes {
		clash := func(q swarmnet.PortSpec) bool { return p.Clashes(q) }
		if other.ID != id && (holder == "" || other.Spec.Name < holder) && slices.ContainsFunc(other.Ports, clash) {
			holder = other.Spec.Name
		}
	}
	if holder != "" {
		return "container " + holder
	}
	if env.Busy == nil {
		return ""
	}
	return env.Busy(p)
}
