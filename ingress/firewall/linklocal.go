package firewall

import (
	"fmt"
	"net/netip"
)

// Hosts in a cloud guard their metadata service with rules for all link-local addresses, which include the fabric's.

// GuardOfOutput returns a rule for a link-local range that keeps the host from its own published ports, and the fix.
// to is the fabric's address. rule is empty if there is none.
func (c Chain) GuardOfOutput(to netip.Addr) (rule, cure string) {
	// After the translation to the fabric's address, the chain still sees the former interface.
	rule = c.linkLocalGuard(Packet{OIF: "lo", Destination: to})
	return rule, c.rules([]string{"-d " + to.String()}, []string{"ip daddr " + to.String() + " accept"})
}

// GuardOfForwarding is like GuardOfOutput, for packets from the interface outside to the link. The fix narrows the rule
// itself, because an accept before it would skip the administrator's later rules.
func (c Chain) GuardOfForwarding(outside, link string, to netip.Addr) (rule, cure string) {
	rule = c.linkLocalGuard(Packet{IIF: outside, OIF: link, Destination: to})
	switch c.Maker() {
	case IPTables:
		return rule, fmt.Sprintf("add `! -o %s` to that rule", link)
	case UFW:
		return rule,
			fmt.Sprintf("add `! -o %s` to that rule, or `out on %s` if it was created with `ufw route`", link, outside)
	}
	return rule, fmt.Sprintf("add `oifname != %s` at the beginning of that rule", link)
}

// linkLocalGuard returns a rule that drops a TCP packet of any client because its destination is link-local, or "".
func (c Chain) linkLocalGuard(p Packet) string {
	const exceptionBits = 24 // a prefix of at least this length is meant for the fabric
	if !p.Destination.IsLinkLocalUnicast() || !c.Filters(p.Destination) {
		return ""
	}
	p.Proto, p.Translated = protocols["tcp"], true
	taken, _ := c.path(p)
	for _, s := range taken {
		linkLocal := s.has(func(r Rule) bool { return r.Destination.Addr().IsLinkLocalUnicast() })
		forFabric := s.has(func(r Rule) bool { return r.Destination.Bits() >= exceptionBits })
		forSomePackets := s.namesPort() || s.has(func(r Rule) bool { return r.BySource })
		switch {
		case !linkLocal || forSomePackets:
		case forFabric && s.action != Drop:
			return ""
		case !forFabric && s.action == Drop:
			return s.name
		}
	}
	return ""
}
