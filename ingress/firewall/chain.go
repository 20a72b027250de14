// Package firewall analyses the other firewalls of a host: whether they drop our packets, and where in their chains our
// accept rule must be. An accept in a table of our own cannot override a drop in another table. The package is pure.
// Package ingress/firewall/kernel reads and changes the chains.
package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Action is the action of a rule on a matching packet.
type Action string

const (
	Accept Action = "accept"
	Drop   Action = "drop" // or reject
	Jump   Action = "jump"
	Return Action = "return"
	// Translate changes the destination, as DNAT and REDIRECT do.
	Translate Action = "translate"
	Other     Action = "" // counts, marks or logs the packet, which then continues
)

// Rule is one rule of a chain. It has only the conditions that matter here.
type Rule struct {
	// IIF and OIF are interface names, or prefixes that end in "*". An empty string matches any interface, and a
	// leading "!" negates.
	IIF, OIF string
	// ByLinkIndex is set for a condition on the input interface by its index, which IIF cannot describe. It implies Partly.
	ByLinkIndex bool
	// Proto is the protocol number. Ports are the first and last destination port. The zero value matches any.
	Proto byte
	Ports [2]uint16
	// Multiport has the ranges of iptables' match for several destination ports. OriginalPorts is the range of the
	// destination port before NAT.
	Multiport     [15][2]uint16
	OriginalPorts [2]uint16
	// Source and Destination contain the addresses of all matching packets, if they are valid. BySource is set for any
	// condition on the source address. All three imply Partly.
	Source, Destination netip.Prefix
	BySource            bool
	// NotSource has the source addresses that do not match. SourceSet names a set in which the source address is looked
	// up. SourceNegated is set for NotSource, and for a negated lookup.
	NotSource     netip.Prefix
	SourceSet     string
	SourceNegated bool
	// Old is set if no first packet of a connection matches. Translated is set if only connections with a translated
	// destination match.
	Old, Translated bool
	// Loopback is set if only packets from or to a loopback address match. None of them passes between hosts.
	Loopback bool
	// Partly is set if the rule has further conditions, so that a packet may or may not match.
	Partly bool
	// Remainder and AddrBits tell more about these conditions. AddrBits is 32 or 128 if only one IP version matches.
	Remainder Remainder
	AddrBits  int
	Action    Action
	To        string // target chain of Jump
	Ours      bool   // the daemon added it
	// Target names the effect of a rule with the action Other or Translate, as iptables would: SNAT or MARK, for example.
	Target string
	// NewAddr and NewPort are the destination after Translate. Each is zero if the rule has none. Both are zero if a map
	// has them.
	NewAddr netip.Addr
	NewPort uint16
	// Expanded is set if the rule has a set. To is then no real chain, but has a rule for each element.
	Expanded bool
	// Unreadable is set if the rule stands for rules that could not be read. They may drop some packets.
	Unreadable bool
}

// Chain is a base chain. It includes the other chains of its table by name.
type Chain struct {
	Family, Table, Name string
	Policy              Action // Accept or Drop
	Rules               []Rule
	Others              map[string][]Rule
	Legacy              bool // from iptables-legacy
	// SourceSets has the elements of each Rule.SourceSet. Only SourceRules and Host.Decide need them.
	SourceSets map[string][]netip.Prefix
	// Unreadable is the reason why some rules are missing, or nil.
	Unreadable error
}

// Packet is the first packet of a connection.
type Packet struct {
	// IIF and OIF are the names of its input and output interface. An empty name is an interface that no rule names.
	IIF, OIF string
	// Translated is set if its destination was translated.
	Translated bool
	Proto      byte
	Port       uint16
	// OriginalPort is the destination port before NAT. It and the addresses are zero if they are unknown.
	OriginalPort        uint16
	Source, Destination netip.Addr
	// StrangerBits is 32 or 128 if the packet comes from an address of that length which no rule or set contains.
	StrangerBits int
}

// outcome is the result of a chain for a packet.
type outcome uint8

const (
	goesOn outcome = iota
	accepted
	dropped
)

// maxDepth limits the depth of jumps. The kernel allows 16.
const maxDepth = 16

// Drops reports whether the chain drops the packet. It ignores rules with further conditions: an accept for some
// packets does not help the others, and a drop for some packets is the administrator's intention.
func (c Chain) Drops(p Packet) bool { return c.verdict(p, false) == dropped }

// Lost describes the packets between the link and the underlay's interface that the chain drops. It returns "" if there
// are none. Host.StrictlyRejects judges firewalld's StrictForwardPorts.
func (c Chain) Lost(link, underlay string) string {
	c = c.WithoutStrictness()
	var lost []string
	if c.Drops(Packet{IIF: link, OIF: underlay}) {
		lost = append(lost, "from containers to other hosts")
	}
	if c.Drops(Packet{IIF: underlay, OIF: link, Translated: true}) {
		lost = append(lost, "from other hosts to published ports")
	}
	if lost == nil {
		return ""
	}
	return fmt.Sprintf("firewall chain %s of table %s %s drops forwarded traffic %s", c.Name, c.Family, c.Table,
		strings.Join(lost, " and "))
}

// Shuts reports whether the chain drops the packet even if all rules that may accept it do so.
func (c Chain) Shuts(p Packet) bool { return c.verdict(p, true) == dropped }

func (c Chain) verdict(p Packet, hope bool) outcome {
	switch r := c.walk(c.Rules, p, hope, 0); {
	case r != goesOn:
		return r
	case c.Policy == Drop:
		return dropped
	}
	return accepted
}

func (c Chain) walk(rules []Rule, p Packet, hope bool, depth int) outcome {
	for _, r := range rules {
		may, sure := r.matches(p)
		if !may || !sure && !hope {
			continue
		}
		switch r.Action {
		case Accept:
			return accepted
		case Drop:
			if sure {
				return dropped
			}
		case Return:
			return goesOn
		case Jump:
			if depth < maxDepth {
				if got := c.walk(c.Others[r.To], p, hope, depth+1); got == accepted || got == dropped && sure {
					return got
				}
			}
		}
	}
	return goesOn
}

// matches reports whether the rule may match the packet, and whether it surely does.
func (r Rule) matches(p Packet) (may, sure bool) {
	switch {
	case r.Old || r.Loopback && p.OIF != "lo" || r.Translated && !p.Translated:
		return false, false
	case !names(r.IIF, p.IIF) || !names(r.OIF, p.OIF):
		return false, false
	case r.Proto != 0 && p.Proto != 0 && r.Proto != p.Proto:
		return false, false
	case outside(p.Port, r.Ports) || outside(p.Port, r.Multiport[:]...) || outside(p.OriginalPort, r.OriginalPorts):
		return false, false
	case excludes(r.Source, p.Source) || excludes(r.Destination, p.Destination):
		return false, false
	}
	further := r.holdsForStranger(p)
	if further == Fails {
		return false, false
	}
	anyPort := r.Ports == [2]uint16{} && r.Multiport[0] == [2]uint16{}
	return true, (!r.Partly || further == Holds) && (r.Proto == 0 || p.Proto != 0) && (anyPort || p.Port != 0)
}

// outside reports whether a port is known, and in none of a rule's ranges. If the first is zero, any port matches.
func outside(port uint16, ranges ...[2]uint16) bool {
	contains := func(r [2]uint16) bool { return r[0] <= port && port <= r[1] }
	return port != 0 && ranges[0] != [2]uint16{} && !slices.ContainsFunc(ranges, contains)
}

func excludes(p netip.Prefix, a netip.Addr) bool { return p.IsValid() && a.IsValid() && !p.Contains(a) }

func names(pattern, name string) bool {
	if pattern == "" {
		return true
	}
	pattern, not := strings.CutPrefix(pattern, "!")
	prefix, wild := strings.CutSuffix(pattern, "*")
	match := pattern == name
	if wild {
		match = strings.HasPrefix(name, prefix)
	}
	return match != not
}
