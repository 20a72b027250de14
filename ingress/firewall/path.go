package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// step is a rule with a verdict that may match a packet, or the policy of a base chain.
type step struct {
	name   string
	action Action
	rules  []Rule // the jumps that lead to the rule, and the rule itself; empty for a policy
	final  bool   // it decides on every such packet that gets this far
}

// path returns the steps that a packet may take through the chain, of which the last is final. It also returns those
// that would follow.
func (c Chain) path(p Packet) (taken, hidden []step) {
	all := c.steps(p, c.Name, c.Rules, step{final: true})
	all = append(all, step{name: c.Qualify("the policy of chain " + c.Name), action: c.Policy, final: true})
	end := slices.IndexFunc(all, func(s step) bool { return s.final }) + 1
	return all[:end], all[end:]
}

func (c Chain) steps(p Packet, chain string, rules []Rule, jump step) (out []step) {
	ofSet := len(jump.rules) > 0 && jump.rules[len(jump.rules)-1].Expanded
	for i, r := range rules {
		may, sure := r.matches(p)
		if !may || r.Action == Other {
			continue
		}
		r.Multiport = rangeWith(p.Port, r.Multiport)
		s := step{jump.name, r.Action, append(slices.Clip(jump.rules), r), jump.final && sure}
		switch {
		case c.isStrictJump(s.rules[0]):
			s.name = StrictSetting
		case !ofSet:
			s.name = c.Qualify(fmt.Sprintf("rule %d of chain %s", i+1, chain))
		}
		switch {
		case r.Action == Return && sure:
			return out
		case r.Action == Return:
			s.final, jump.final = false, false
			out = append(out, s)
		case r.Action != Jump:
			out = append(out, s)
		case len(s.rules) <= maxDepth:
			out = append(out, c.steps(p, r.To, c.Others[r.To], s)...)
		}
	}
	return out
}

// rangeWith returns only the range that contains a port, because the others do not tell whether a rule names it.
func rangeWith(port uint16, ranges [15][2]uint16) [15][2]uint16 {
	for _, r := range ranges {
		if port != 0 && r[0] <= port && port <= r[1] {
			return [15][2]uint16{r}
		}
	}
	return ranges
}

// firstDrop returns the name of the first step that drops packets and meets a condition, or "".
func firstDrop(steps []step, meets func(step) bool) string {
	for _, s := range steps {
		if s.action == Drop && meets(s) {
			return s.name
		}
	}
	return ""
}

func (s step) has(condition func(Rule) bool) bool { return slices.ContainsFunc(s.rules, condition) }

// widestChoice is the size of the largest range that singles out its ports. Larger ones mean "any server".
const widestChoice = 16384

func (s step) namesPort() bool {
	narrow := func(r [2]uint16) bool { return r[1] != 0 && r[1]-r[0] < widestChoice }
	return s.has(func(r Rule) bool { return narrow(r.Ports) || narrow(r.OriginalPorts) || narrow(r.Multiport[0]) })
}

func (s step) namesInterface() bool {
	named := func(pattern string) bool { return pattern != "" && !strings.HasPrefix(pattern, "!") }
	return s.has(func(r Rule) bool { return named(r.IIF) || named(r.OIF) })
}

// inUserChain reports whether the rule is in a chain that Docker or ufw provides for restricting forwarded packets.
func (s step) inUserChain() bool {
	return s.has(func(r Rule) bool { return r.To == "DOCKER-USER" || strings.HasSuffix(r.To, "-user-forward") })
}

// guardsPrivateRange reports whether the rule recognises Docker's containers by their addresses, as ufw-docker's do.
func (s step) guardsPrivateRange() bool {
	return s.inUserChain() && s.has(func(r Rule) bool { return privateRange(r.Destination) })
}

func privateRange(p netip.Prefix) bool { return p.Addr().IsPrivate() && !p.IsSingleIP() }

// opensPort reports whether the rule accepts all clients of a port that it names.
func (s step) opensPort() bool {
	return s.action == Accept && s.namesPort() && !s.has(func(r Rule) bool { return r.BySource })
}

// isBan reports whether the rule drops some clients only, or ends a list of such rules.
func (s step) isBan() bool {
	return s.action == Return || s.action == Drop && s.has(func(r Rule) bool { return r.BySource && !r.SourceNegated })
}

// restricts reports whether a drop is aimed at a port, or at the clients on an interface other than some banned ones.
func (s step) restricts() bool {
	bans := s.has(func(r Rule) bool { return r.Source.IsValid() })
	return s.namesPort() || s.inUserChain() && s.namesInterface() && !bans
}
