package model

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
)

// Protocol is the transport protocol of a published port.
type Protocol uint8

const (
	TCP Protocol = iota
	UDP
	SCTP
)

// PublishMode determines the nodes on which a port is published.
type PublishMode uint8

const (
	PublishIngress PublishMode = iota // on every node
	PublishHost                       // on the nodes that run a task
)

// Published ports are chosen from this range if the user gives none.
const (
	FirstDynamicPort = 30000
	LastDynamicPort  = 32767
)

// PortSpec is one published port.
type PortSpec struct {
	Name      string
	Protocol  Protocol
	Target    uint16
	Published uint16 // 0: chosen from the dynamic range
	// PublishedTo, if not 0, is the last port of a range that begins with Published. The first free port of the range
	// is used. Only sandboxes have such ranges.
	PublishedTo uint16
	Mode        PublishMode
	HostIP      netip.Addr // zero: every address; on the mesh, a single one must float, unless the port is private
	// PrefixLen, if not 0, makes a port on the mesh private: each node opens it only at its own addresses in the range
	// HostIP/PrefixLen.
	PrefixLen uint32 `json:",omitzero"`
	// OneFamily opens a port whose HostIP is 0.0.0.0 or :: only at the addresses of that IP family: see At. Without it,
	// such a port was stored below OneFamilyLevel, and is open to both.
	OneFamily bool `json:",omitzero"`
}

// At returns the port on an address of the host. 0.0.0.0 and :: stand for all addresses of their family, and the zero
// Addr for all of both.
func (p PortSpec) At(host netip.Addr) PortSpec {
	p.HostIP, p.OneFamily = host, host.IsUnspecified() && !p.IsPrivate()
	return p
}

// IsOneFamily reports whether the port is open at all addresses of HostIP's family, and at no others.
func (p PortSpec) IsOneFamily() bool { return p.OneFamily && p.HostIP.IsUnspecified() }

// Floats reports whether the port is on the routing mesh, but on one floating address only.
func (p PortSpec) Floats() bool {
	return p.Mode == PublishIngress && p.HostIP.IsValid() && !p.IsPrivate() && !p.IsOneFamily()
}

// IsPrivate reports whether the nodes open the port only at their own addresses in HostRange.
func (p PortSpec) IsPrivate() bool { return p.PrefixLen != 0 }

// HostRange returns the addresses of a host at which the port may be open. The zero value stands for all, or
// for all of one family.
func (p PortSpec) HostRange() netip.Prefix {
	switch {
	case p.IsPrivate():
		return netip.PrefixFrom(p.HostIP, int(p.PrefixLen))
	case !p.HostIP.IsValid() || p.HostIP.IsUnspecified():
		return netip.Prefix{}
	}
	return netip.PrefixFrom(p.HostIP, p.HostIP.BitLen())
}

// HostText returns the port's address or range, as the option ip= takes it. It is empty for all addresses.
func (p PortSpec) HostText() string {
	switch {
	case !p.HostIP.IsValid():
		return ""
	case p.IsPrivate() && int(p.PrefixLen) != p.HostIP.BitLen():
		return p.HostIP.String() + "/" + strconv.Itoa(int(p.PrefixLen))
	}
	return p.HostIP.String()
}

// ValidatePrivateRange returns an error if a private port cannot have this range.
func ValidatePrivateRange(r netip.Prefix) error {
	first := r.Masked().Addr()
	switch {
	case !r.IsValid():
		return errors.New("a private port needs an IP address, and a prefix length that fits it")
	case r.Addr().Is4In6():
		return fmt.Errorf("%s is an IPv4 address in the notation of IPv6: write %s", r.Addr(), r.Addr().Unmap())
	case first.IsUnspecified():
		return fmt.Errorf("%s is no private range: to open a port on all addresses, leave the address out", r)
	case first != r.Addr():
		return fmt.Errorf("%s is neither an address nor a range: write %s or %s", r, r.Addr(), r.Masked())
	case !first.IsGlobalUnicast() && !first.IsLoopback():
		return fmt.Errorf("%s cannot have a private port: link-local, multicast and broadcast addresses are excluded", first)
	}
	return nil
}

func (p PortSpec) String() string {
	s := strconv.Itoa(int(p.Target)) + "/" + p.Protocol.String()
	switch {
	case p.PublishedTo != 0:
		s = fmt.Sprintf("%d-%d:%s", p.Published, p.PublishedTo, s)
	case p.Published != 0:
		s = strconv.Itoa(int(p.Published)) + ":" + s
	}
	if p.Mode == PublishHost {
		s += " (host)"
	}
	if p.IsPrivate() || p.IsOneFamily() {
		s += " on " + p.HostText()
	}
	return s
}

func (s ServiceSpec) validatePorts() error {
	byNumber := map[uint16][]PortSpec{}
	for _, p := range s.Ports {
		switch {
		case p.Target == 0:
			return errors.New("a published port needs the port of the task: write it PUBLISHED:TARGET")
		case p.Protocol > SCTP:
			return fmt.Errorf("protocol %s does not exist: tcp, udp and sctp do", p.Protocol)
		case p.Mode > PublishHost:
			return fmt.Errorf("publish mode %s does not exist: ingress and host do", p.Mode)
		case p.Mode == PublishIngress && s.EndpointMode == EndpointDNSRR:
			return fmt.Errorf("port %s is published on the routing mesh, which endpoint mode dnsrr does not take "+
				"part in: publish it with mode=host or choose vip", p)
		case p.PublishedTo != 0:
			return fmt.Errorf("port %s is to be one of several, which a container can ask for and a service cannot: "+
				"name one", p)
		case p.Floats() && !p.HostIP.IsGlobalUnicast():
			return fmt.Errorf("port %s asks for the host address %s: that takes mode=host", p, p.HostIP)
		case p.IsPrivate() && p.Mode == PublishHost:
			return fmt.Errorf("port %s has a range of addresses, which needs the routing mesh: "+
				"publish it with mode=ingress, or name one address", p)
		case p.IsPrivate():
			if err := ValidatePrivateRange(p.HostRange()); err != nil {
				return err
			}
		}
		for _, q := range byNumber[p.Published] {
			if p != q && p.Clashes(q) {
				return fmt.Errorf("port %d/%s is published twice, as %s and as %s: give one of them another port",
					p.Published, p.Protocol, q, p)
			}
		}
		if p.Published != 0 {
			byNumber[p.Published] = append(byNumber[p.Published], p)
		}
	}
	return nil
}

// Clashes reports whether two ports cannot be published at the same time. This is the case if protocol and number are
// equal and the ports are not bound to different addresses or IP families of the host, or to ranges that do not overlap.
func (p PortSpec) Clashes(q PortSpec) bool {
	bound := func(p PortSpec) bool { return p.HostIP.IsValid() && !p.HostIP.IsUnspecified() }
	apart := bound(p) && bound(q) && p.HostIP != q.HostIP
	if apart && (p.IsPrivate() || q.IsPrivate()) {
		apart = !p.HostRange().Overlaps(q.HostRange())
	}
	hasFamily := func(p PortSpec) bool { return bound(p) || p.IsOneFamily() }
	apart = apart || hasFamily(p) && hasFamily(q) && p.HostIP.Is6() != q.HostIP.Is6()
	some := p.PublishedTo != 0 || q.PublishedTo != 0 // the port is chosen later, and then from the free ones
	return p.Published == q.Published && p.Protocol == q.Protocol && !apart && !some
}

// Place returns the part of a port that its clients see: the protocol, the published number, the mode and the addresses.
func (p PortSpec) Place() PortSpec {
	p.Name, p.Target = "", 0
	if p.HostIP.IsUnspecified() && !p.OneFamily {
		p.HostIP = netip.Addr{}
	}
	return p
}

// UniquePorts returns the ports of the spec without duplicates.
func (s ServiceSpec) UniquePorts() []PortSpec {
	var out []PortSpec
	seen := map[PortSpec]bool{}
	for _, p := range s.Ports {
		// Two requests for any port with the same target are two ports, as in Docker.
		if p.Published != 0 && seen[p] {
			continue
		}
		seen[p] = true
		out = append(out, p)
	}
	return out
}

// HostPorts returns the ports that are published in host mode.
func HostPorts(ports []PortSpec) []PortSpec {
	var out []PortSpec
	for _, p := range ports {
		if p.Mode == PublishHost {
			out = append(out, p)
		}
	}
	return out
}

// PublishesIngress reports whether a service has a port on the routing mesh.
func (s ServiceSpec) PublishesIngress() bool {
	for _, p := range s.Ports {
		if p.Mode == PublishIngress {
			return true
		}
	}
	return false
}
