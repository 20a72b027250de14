package firewall

import (
	"cmp"
	"net/netip"
	"slices"
)

// Redirect is a NAT rule of the host that sends connections to a published port at one of the host's own addresses.
// They never reach it: the kernel translates a connection's destination only once, and a published port is a translation.
type Redirect struct {
	Rule  string
	Maker Maker
	// From is the first and last port of the connections, or zero for any port.
	From [2]uint16
	To   Published
}

// Redirects returns the rules that redirect connections to some of the ports.
func (h Host) Redirects(ports []Published) (out []Redirect) {
	follow := func(c Chain, packet Packet) {
		taken, _ := c.path(packet)
		for _, s := range taken {
			if s.action != Translate {
				continue
			}
			i := slices.IndexFunc(ports, func(p Published) bool { return c.Filters(p.To.Addr()) && h.redirectsTo(s, packet, p) })
			if i < 0 {
				continue
			}
			for _, from := range s.portRanges() {
				isKnown := func(r Redirect) bool { return r.Rule == s.name && r.From == from && r.To.Protocol == ports[i].Protocol }
				if !slices.ContainsFunc(out, isKnown) {
					out = append(out, Redirect{s.name, c.Maker(), from, ports[i]})
				}
			}
		}
	}
	for _, c := range h.Translating {
		for _, link := range append(h.otherLinks(), h.Outside) {
			follow(c, Packet{IIF: link})
		}
	}
	for _, c := range h.TranslatingOwn {
		follow(c, Packet{OIF: "lo"})
	}
	return out
}

// redirectsTo reports whether a step that translates a packet sends it to a published port.
func (h Host) redirectsTo(s step, packet Packet, p Published) bool {
	nat, bits := s.rules[len(s.rules)-1], p.To.Addr().BitLen()
	excludesPort := func(r Rule) bool {
		isOfOtherFamily := r.AddrBits != 0 && r.AddrBits != bits || r.NewAddr.IsValid() && r.NewAddr.BitLen() != bits
		return isOfOtherFamily || r.Proto != 0 && r.Proto != protocols[p.Protocol]
	}
	if nat.NewPort != p.Number || s.has(excludesPort) {
		return false
	}
	to := nat.NewAddr
	if nat.Target == "DNAT" { // without an address, it keeps the packet's
		to = cmp.Or(to, singleAddr(nat.Destination))
	}
	if !to.IsValid() { // an address of the packet's interface
		link := cmp.Or(packet.IIF, packet.OIF)
		return !p.HostIP.IsValid() || h.LinkOfAddr[p.HostIP] == link
	}
	isOwn := to.IsLoopback() || h.LinkOfAddr[to] != ""
	return to == p.HostIP || !p.HostIP.IsValid() && isOwn
}

func singleAddr(p netip.Prefix) netip.Addr {
	if p.IsSingleIP() {
		return p.Addr()
	}
	return netip.Addr{}
}

// portRanges returns the destination ports of the last rule of a step that has some, or else one zero range.
func (s step) portRanges() [][2]uint16 {
	for _, r := range slices.Backward(s.rules) {
		ranges := slices.DeleteFunc(append(r.Multiport[:], r.Ports), func(r [2]uint16) bool { return r[1] == 0 })
		if len(ranges) > 0 {
			return ranges
		}
	}
	return [][2]uint16{{}}
}
