package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

// Published is a port that the host forwards to the fabric, in one address family.
type Published struct {
	Protocol       string
	Number, Target uint16         // on the host, and in the container
	HostIP         netip.Addr     // zero: all addresses of the host
	Private        bool           // it admits only clients on the interface that has HostIP
	To             netip.AddrPort // the destination with which the host forwards the packets
}

func (p Published) String() string {
	if p.HostIP.IsValid() {
		return netip.AddrPortFrom(p.HostIP, p.Number).String() + "/" + p.Protocol
	}
	return fmt.Sprintf("%d/%s", p.Number, p.Protocol)
}

// Host has the chains that may be meant for the published ports of a host.
type Host struct {
	// Arriving are the chains that see packets before their destination is translated. The gate repeats Incoming there.
	Arriving, Incoming, Forwarding []Chain
	// Outgoing are the chains for the host's own packets.
	Outgoing []Chain
	// Translating and TranslatingOwn are the NAT chains for arriving packets, and for the host's own.
	Translating, TranslatingOwn []Chain
	// Outside is the interface of the clients, and Link that to the fabric.
	Outside, Link string
	// LinkOfAddr has the interface of each of the host's addresses. It may be nil.
	LinkOfAddr map[netip.Addr]string
}

// otherLinks returns the interfaces besides Outside on which other machines may reach the host.
func (h Host) otherLinks() []string {
	links := slices.Compact(slices.Sorted(maps.Values(h.LinkOfAddr)))
	return slices.DeleteFunc(links, func(link string) bool { return link == h.Outside || link == h.Link || link == "lo" })
}

func (h Host) packets(p Published) (arriving, forwarded Packet) {
	arriving = Packet{IIF: h.Outside, Proto: protocols[p.Protocol], Port: p.Number, OriginalPort: p.Number,
		Destination: p.HostIP}
	forwarded = arriving
	forwarded.OIF, forwarded.Translated = h.Link, true
	forwarded.Destination, forwarded.Port = p.To.Addr(), p.To.Port()
	return arriving, forwarded
}

// filtering returns the chains for the port's family.
func (p Published) filtering(chains []Chain) []Chain {
	return slices.DeleteFunc(slices.Clone(chains), func(c Chain) bool { return !c.Filters(p.To.Addr()) })
}

// taken returns the steps that a packet may take in the chains for the port's family.
func (p Published) taken(chains []Chain, packet Packet) (out []step) {
	for _, c := range p.filtering(chains) {
		steps, _ := c.path(packet)
		out = append(out, steps...)
	}
	return out
}

// effective returns the steps that the packets of a port really may take.
func (h Host) effective(p Published) []step {
	arriving, forwarded := h.packets(p)
	return slices.Concat(p.taken(h.Arriving, arriving), p.taken(h.Incoming, arriving), p.taken(h.Forwarding, forwarded))
}

// Restriction returns a rule that closes a port to some or all clients, or "". Among the rules for forwarded packets, a
// bare drop of a port's number may be a leftover.
func (h Host) Restriction(p Published) string {
	if h.StrictlyRejects(p) {
		return StrictSetting
	}
	arriving, _ := h.packets(p)
	return cmp.Or(
		firstDrop(p.taken(h.Incoming, arriving), func(s step) bool { return s.final || s.namesPort() }),
		firstDrop(h.effective(p), func(s step) bool { return s.restricts() && (s.inUserChain() || s.namesInterface()) }))
}

// Bypass is a rule for forwarded packets that seems to protect a published port, but cannot match its packets.
type Bypass struct {
	Rule, Why string
	// Cure is set if another rule for the port would not help. Otherwise, see Host.Close.
	Cure string
	// General is set if the rule does not name the port, which may thus be meant to be public.
	General bool
}

// Bypassed returns a rule that a port bypasses, unless another rule protects the port.
func (h Host) Bypassed(p Published) (b Bypass, found bool) {
	protects := func(s step) bool { return s.final || s.restricts() }
	if p.HostIP.IsLoopback() || firstDrop(h.effective(p), protects) != "" {
		return Bypass{}, false
	}
	if hidden, ok := h.hiddenRule(p); ok {
		return hidden, true
	}
	_, forwarded := h.packets(p)
	untranslated := func(port uint16) []step {
		forwarded.Destination, forwarded.Port = netip.Addr{}, port
		return p.taken(h.Forwarding, forwarded)
	}
	goesTo := "the host forwards the packets to "
	exactly := goesTo + p.To.String()
	suspects := []Bypass{{Rule: firstDrop(untranslated(p.Number), step.namesPort), Why: exactly}}
	if public := slices.ContainsFunc(h.effective(p), step.opensPort); !public {
		suspects = append(suspects,
			Bypass{Rule: firstDrop(untranslated(p.Target), step.namesPort), General: true,
				Why: exactly + ", not to the container's port"},
			Bypass{Rule: firstDrop(untranslated(p.Target), step.guardsPrivateRange), General: true,
				Why: goesTo + p.To.Addr().String() + ", not to the container's address"})
	}
	for _, b := range suspects {
		if b.Rule != "" {
			return b, true
		}
	}
	return Bypass{}, false
}

// hiddenRule returns a rule that would protect a port, if an earlier rule did not accept all ports.
func (h Host) hiddenRule(p Published) (Bypass, bool) {
	_, forwarded := h.packets(p)
	for _, c := range p.filtering(h.Forwarding) {
		taken, hidden := c.path(forwarded)
		if i := slices.IndexFunc(hidden, step.opensPort); i >= 0 {
			hidden = hidden[:i] // later rules are not meant for this port
		}
		rule, accept := firstDrop(hidden, step.restricts), taken[len(taken)-1]
		switch {
		case rule == "" || accept.namesPort():
		case accept.has(func(r Rule) bool { return r.Ours }):
			return Bypass{Rule: rule, Why: "the daemon overrides rules that drop all traffic of " + h.Link,
				Cure: "delete that rule; " + h.Close(p)}, true
		default:
			return Bypass{Rule: rule, Why: accept.name + " accepts the packets first",
				Cure: "move the drop rule above the accept rule"}, true
		}
	}
	return Bypass{}, false
}

// Close returns advice on closing a port to clients outside.
func (h Host) Close(p Published) string {
	command := fmt.Sprintf("nft 'add table inet published; add chain inet published incoming { type filter hook input priority 0; }; "+
		"add rule inet published incoming iif != lo %s dport %d drop'", p.Protocol, p.Number)
	if slices.ContainsFunc(p.filtering(h.Incoming), func(c Chain) bool { return c.Maker() == UFW }) {
		command = fmt.Sprintf("ufw prepend deny %d/%s", p.Number, p.Protocol)
	}
	return fmt.Sprintf("close %s by a rule for incoming traffic, such as `%s`", p, command)
}

// CutsOff returns a rule that drops the connections of containers to private networks, although it spares those of
// Docker's containers, or "". from is the fabric's address.
func (c Chain) CutsOff(link string, from netip.Addr) string {
	p := Packet{IIF: link, Proto: protocols["tcp"]}
	ofAnyone, _ := c.path(p)
	sparesDocker := slices.ContainsFunc(ofAnyone, func(s step) bool {
		return s.action != Drop && s.inUserChain() && s.has(func(r Rule) bool { return privateRange(r.Source) })
	})
	p.Source = from
	ours, _ := c.path(p)
	sparesUs := slices.ContainsFunc(ours, func(s step) bool {
		return s.action != Drop && s.has(func(r Rule) bool { return r.Source.IsValid() })
	})
	if !c.Filters(from) || !sparesDocker || sparesUs {
		return ""
	}
	return firstDrop(ours, func(s step) bool { return s.guardsPrivateRange() && !s.namesInterface() })
}
