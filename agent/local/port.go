package local

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// Published ports are chosen from here on: the dynamic ports of RFC 6335 section 6.
const firstPort = 49152

// ports returns the published ports of a sandbox at its start, in the order of its spec. If one is in use, it returns
// an error. Fixed ports are assigned first, then those from a range.
func (s State) ports(sb Sandbox, env Env) ([]model.PortSpec, error) {
	if len(sb.Spec.Ports) == 0 { // most have none, and need no look at the others
		return []model.PortSpec{}, nil
	}
	wanted := slices.Clone(sb.Spec.Ports)
	binding := s.hostBinding(sb)
	for i, p := range wanted {
		narrowsIPv4 := p.HostIP == netip.IPv4Unspecified() && binding.Is4()
		if !p.HostIP.IsValid() || narrowsIPv4 {
			wanted[i] = p.At(binding)
		}
	}
	out := make([]model.PortSpec, len(sb.Spec.Ports))
	taken := s.takenPorts(sb.ID, env)
	for i, p := range wanted {
		if p.Published == 0 || p.PublishedTo != 0 {
			continue
		}
		if who := taken.holder(p); who != "" {
			return nil, refuse(Refused, "port %d/%s of this host is taken by %s: publish another", p.Published, p.Protocol, who)
		}
		out[i] = p
		taken.add(p)
	}
	for _, some := range []bool{true, false} {
		for i, p := range wanted {
			if some != (p.PublishedTo != 0) || !some && p.Published != 0 {
				continue
			}
			got, err := taken.choose(p)
			if err != nil {
				return nil, err
			}
			out[i] = got
			taken.add(got)
		}
	}
	return out, nil
}

// hostBinding returns the host's address for ports that name none, or the zero Addr for all addresses. Of the node's
// own networks, the one that is preferred for the default route decides, or else the first.
func (s State) hostBinding(sb Sandbox) netip.Addr {
	var decides model.NetworkID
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
	if addr == netip.IPv4Unspecified() { // Docker's default, which stands for both families
		return netip.Addr{}
	}
	return addr
}

// takenPorts has the ports that a starting sandbox cannot get. They are kept by their published number, because only
// those with the same one can clash.
type takenPorts struct {
	own    map[uint16][]model.PortSpec
	others map[uint16][]heldPort
	busy   func(model.PortSpec) string // see Env.Busy
	// tried counts the ports of a range that are taken, by the request for it without its name and target.
	tried map[model.PortSpec]int
}

// heldPort is a port of another sandbox.
type heldPort struct {
	model.PortSpec
	sandbox string
}

func (s State) takenPorts(id model.TaskID, env Env) takenPorts {
	t := takenPorts{
		own: map[uint16][]model.PortSpec{}, others: map[uint16][]heldPort{}, busy: env.Busy,
		tried: map[model.PortSpec]int{},
	}
	for _, other := range s.Sandboxes {
		for _, p := range other.Ports {
			if other.ID != id {
				t.others[p.Published] = append(t.others[p.Published], heldPort{p, other.Spec.Name})
			}
		}
	}
	return t
}

func (t takenPorts) add(p model.PortSpec) { t.own[p.Published] = append(t.own[p.Published], p) }

// choose returns the first free port of a range.
func (t takenPorts) choose(p model.PortSpec) (model.PortSpec, error) {
	first, last := int(p.Published), int(p.PublishedTo)
	if p.Published == 0 {
		first, last = firstPort, 1<<16-1
	}
	request, try := p, p
	request.Name, request.Target = "", 0
	try.PublishedTo = 0
	for ; first+t.tried[request] <= last; t.tried[request]++ {
		try.Published = uint16(first + t.tried[request])
		if t.holder(try) == "" {
			return try, nil
		}
	}
	try.Published = uint16(first)
	return p, refuse(Refused, "no port from %d to %d/%s of this host is free, the first is taken by %s: name one",
		first, last, p.Protocol, cmp.Or(t.holder(try), "another program"))
}

// holder returns what has a port, or "" if it is free.
func (t takenPorts) holder(p model.PortSpec) string {
	if slices.ContainsFunc(t.own[p.Published], p.Clashes) {
		return "another port of the same container"
	}
	holder := ""
	for _, q := range t.others[p.Published] {
		if p.Clashes(q.PortSpec) && (holder == "" || q.sandbox < holder) {
			holder = q.sandbox
		}
	}
	if holder != "" {
		return "container " + holder
	}
	if t.busy == nil {
		return ""
	}
	return t.busy(p)
}
