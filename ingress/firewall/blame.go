package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// Block is a rule or policy that drops packets to some ports.
type Block struct {
	Cause, Cure string
	Ports       []Port
	// Certain is set if no rule can accept the packets. Otherwise, this depends on conditions such as addresses.
	Certain bool
}

// Blame returns the rule or policy that drops a packet, or that may drop it. It returns "" if there is none.
func (c Chain) Blame(p Packet) (cause string, certain bool) {
	certain = c.Shuts(p)
	cause, done := c.blame(c.Name, "", c.Rules, p, certain, 0)
	if !done && c.Policy == Drop {
		cause = "the policy of chain " + c.Name
	}
	if cause == "" {
		return "", false
	}
	return c.Qualify(cause), certain
}

// Qualify adds the chain's table to the name of a rule or policy.
func (c Chain) Qualify(name string) string {
	name += " of table " + c.Family + " " + c.Table
	if c.Legacy {
		name += " (" + c.tool() + ")"
	}
	return name
}

// blame returns the first rule that may drop the packet or, if certain is set, that surely does. done is false if the
// packet continues after the rules. If they are the elements of a set, outer names the rule with that set.
func (c Chain) blame(name, outer string, rules []Rule, p Packet, certain bool, depth int) (cause string, done bool) {
	for i, r := range rules {
		may, sure := r.matches(p)
		here := cmp.Or(outer, fmt.Sprintf("rule %d of chain %s", i+1, name))
		switch {
		case !may:
		case r.Action == Return:
			return "", false
		case certain && !sure:
		case r.Action == Accept && sure:
			return "", true
		case r.Action == Drop:
			return here, true
		case r.Action == Jump && depth < maxDepth:
			if !r.Expanded {
				here = ""
			}
			cause, done := c.blame(r.To, here, c.Others[r.To], p, certain, depth+1)
			if cause != "" || done && sure {
				return cause, true
			}
		}
	}
	return "", false
}

// BlameNAT returns the first rule that names a packet's port, and may translate its destination. It returns "" if there
// is none.
func (c Chain) BlameNAT(p Packet) string {
	taken, _ := c.path(p)
	for _, s := range taken {
		if s.has(func(r Rule) bool { return r.Target == "DNAT" }) && s.namesPort() {
			return s.name
		}
	}
	return ""
}

// Filters reports whether the chain sees packets of an address's family. The zero address stands for both.
func (c Chain) Filters(a netip.Addr) bool {
	return !(c.Family == "ip" && a.Is6() || c.Family == "ip6" && a.Is4())
}

// BlocksIn returns the rules of a chain for incoming packets that may close ports on an interface.
func (c Chain) BlocksIn(ports []Port, iif string) []Block {
	return c.blocks(ports, Packet{IIF: iif}, c.LetIn)
}

// BlocksOut is like BlocksIn, for outgoing packets to the ports of other hosts.
func (c Chain) BlocksOut(ports []Port, oif string) []Block {
	return c.blocks(ports, Packet{OIF: oif}, c.LetOut)
}

func (c Chain) blocks(ports []Port, p Packet, cure func([]Port) string) (out []Block) {
	for _, port := range ports {
		p.Proto, p.Port = protocols[port.Protocol], port.Number
		cause, certain := c.Blame(p)
		if cause == "" {
			continue
		}
		i := slices.IndexFunc(out, func(b Block) bool { return b.Cause == cause && b.Certain == certain })
		if i < 0 {
			i, out = len(out), append(out, Block{Cause: cause, Certain: certain})
		}
		out[i].Ports = append(out[i].Ports, port)
		out[i].Cure = cure(out[i].Ports)
	}
	return out
}
