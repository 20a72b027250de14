package firewall

import (
	"cmp"
	"net/netip"
	"slices"
)

// Remainder says whether a rule's further conditions, apart from its addresses and its IP version, hold for the first
// packet of an ordinary connection to the host.
type Remainder uint8

const (
	Undecided Remainder = iota
	Holds
	Fails
)

// And returns the result for two conditions.
func (r Remainder) And(other Remainder) Remainder {
	switch {
	case r == Fails || other == Fails:
		return Fails
	case r == Holds:
		return other
	}
	return Undecided
}

// Decision is what the host's firewalls do with a client's connection. The zero value admits it.
type Decision struct {
	// DroppedBy names a rule or policy that drops the connection, unless DependsOn decides otherwise.
	DroppedBy string
	// DependsOn names a rule with conditions that only a real packet can show, such as a rate limit.
	DependsOn string
	// Cure is a command that opens the port to all clients, if a general rule for incoming traffic closes it.
	Cure string
}

// Decide follows the first packet from a client to a published port at an address of the host. at may be zero. The
// chains' SourceSets must have the elements that contain the client.
func (h Host) Decide(p Published, client, at netip.Addr) (out Decision) {
	arriving, forwarded := h.packets(p)
	arriving.Source, arriving.Destination, forwarded.Source = client, at, client
	for _, hook := range []struct {
		chains     []Chain
		packet     Packet
		isIncoming bool
	}{{h.Arriving, arriving, false}, {h.Incoming, arriving, true}, {h.Forwarding, forwarded, false}} {
		for _, c := range p.filtering(hook.chains) {
			d, last := c.decide(hook.packet)
			isForClient := last.has(func(r Rule) bool { return r.BySource })
			if d.DroppedBy != "" && hook.isIncoming && !isForClient && !last.namesPort() {
				d.Cure = c.LetIn([]Port{{Number: p.Number, Protocol: p.Protocol}})
			}
			if d.DroppedBy != "" && d.DependsOn == "" {
				return d
			}
			out = cmp.Or(out, d)
		}
	}
	return out
}

// decide returns the decision of one chain, and the last step of the packet.
func (c Chain) decide(p Packet) (d Decision, last step) {
	taken, _ := c.resolvedFor(p).path(p)
	last = taken[len(taken)-1]
	if last.action == Drop {
		d.DroppedBy = last.name
	}
	for _, s := range taken {
		differs := s.action != last.action && s.action != Return
		if differs || s.has(func(r Rule) bool { return r.Unreadable }) {
			d.DependsOn = cmp.Or(d.DependsOn, s.name)
		}
	}
	if c.Unreadable != nil {
		d.DependsOn = cmp.Or(d.DependsOn, c.Qualify("the unreadable rules of chain "+c.Name))
	}
	return d, last
}

// resolvedFor returns a copy of the chain in which only rules that the packet's addresses do not decide are Partly.
func (c Chain) resolvedFor(p Packet) Chain {
	resolve := func(rules []Rule) []Rule {
		rules = slices.Clone(rules)
		for i, r := range rules {
			switch result := c.addressesMatch(r, p).And(r.Remainder); {
			case r.Unreadable, r.Target == "vmap":
				rules[i].Action, rules[i].Partly, rules[i].Unreadable = Drop, true, true
			case result == Fails:
				rules[i].Action = Other
			case result == Holds:
				rules[i].Partly = false
			}
		}
		return rules
	}
	out := c
	out.Rules, out.Others = resolve(c.Rules), map[string][]Rule{}
	for name, rules := range c.Others {
		out.Others[name] = resolve(rules)
	}
	return out
}

// holdsForStranger decides the conditions that make a rule Partly, if the packet is a stranger's.
func (r Rule) holdsForStranger(p Packet) Remainder {
	isForListed := r.Source.Bits() > 0 || r.SourceSet != "" && !r.SourceNegated
	switch {
	case p.StrangerBits == 0:
		return Undecided
	case isForListed, r.AddrBits != 0 && r.AddrBits != p.StrangerBits:
		return Fails
	case r.Destination.IsValid() && !p.Destination.IsValid():
		return Undecided
	}
	return r.Remainder
}

// addressesMatch decides the conditions on addresses that Rule.matches leaves open.
func (c Chain) addressesMatch(r Rule, p Packet) Remainder {
	hasSource := func(q netip.Prefix) bool { return q.Contains(p.Source) }
	isInSet := slices.ContainsFunc(c.SourceSets[r.SourceSet], hasSource)
	switch {
	case r.AddrBits != 0 && r.AddrBits != p.Source.BitLen(), hasSource(r.NotSource):
		return Fails
	case r.SourceSet != "" && r.Remainder == Holds && isInSet == r.SourceNegated:
		return Fails
	case r.Destination.IsValid() && !p.Destination.IsValid():
		return Undecided
	}
	return Holds
}
