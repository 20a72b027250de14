package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// ClosedPortCheck is the name of the check ClosedPorts.
const ClosedPortCheck = "closed-port"

// ClosedPorts reports the published ports that the host's firewall closes although nobody seems to have meant that. Of
// the facts, it needs Published, Incoming, DefaultLink, LinkOfAddr and those about the gate.
func ClosedPorts(f Facts) []Finding {
	if f.GateErr != nil {
		return one(ClosedPortCheck, Wrong, f.GateErr.Error()+"; so they keep the former rules, or are closed",
			"find that rule with `nft -a list ruleset` and simplify it, and report this as a bug")
	}
	return append(unrepeatedRules(f), forgottenPorts(f)...)
}

// linkOf returns the interface on which the clients of a port arrive.
func (f Facts) linkOf(p firewall.Published) string {
	return cmp.Or(f.LinkOfAddr[p.HostIP], f.outside())
}

// reachablePorts returns the published ports that other machines could reach.
func (f Facts) reachablePorts() []firewall.Published {
	return slices.DeleteFunc(slices.Clone(f.Published), func(p firewall.Published) bool { return p.HostIP.IsLoopback() })
}

// unrepeatedRules reports the rules that close ports because the daemon cannot repeat them.
func unrepeatedRules(f Facts) (out []Finding) {
	for _, u := range f.Unrepeated {
		affected := slices.DeleteFunc(f.reachablePorts(), func(p firewall.Published) bool { return !u.Affects(p, f.linkOf(p)) })
		if len(affected) == 0 {
			continue
		}
		effect := "so it drops all new connections that meet its other conditions"
		if u.Rule.Action == firewall.Accept {
			effect = "so it admits nobody"
		}
		out = append(out, Finding{ClosedPortCheck, Wrong,
			fmt.Sprintf("%s: %s uses `%s`, which cannot apply to a published port, %s", portNames(affected), u.Name, u.Part, effect),
			"write that rule without `" + u.Part + "`, or accept these ports in an earlier rule"})
	}
	return out
}

// forgottenPorts notes the ports that a general rule or policy closes. Ports with the same cause share a finding.
func forgottenPorts(f Facts) (out []Finding) {
	type cause struct {
		rule      string
		chain     firewall.Chain
		published []firewall.Published
	}
	var causes []cause
	for _, p := range f.reachablePorts() {
		rule, chain := f.Firewalls(f.linkOf(p)).Forgotten(p)
		if rule == "" {
			continue
		}
		// One command of ufw opens both families.
		isSame := func(c cause) bool {
			return c.rule == rule || c.chain.Maker() == firewall.UFW && chain.Maker() == firewall.UFW
		}
		i := slices.IndexFunc(causes, isSame)
		if i < 0 {
			i, causes = len(causes), append(causes, cause{rule: rule, chain: chain})
		}
		causes[i].published = append(causes[i].published, p)
	}
	for _, c := range causes {
		var ports []firewall.Port
		for _, p := range sortedPorts(c.published) {
			ports = append(ports, firewall.Port{Number: p.Number, Protocol: p.Protocol})
		}
		out = append(out, Finding{ClosedPortCheck, Note, portNames(c.published) + ": closed to other machines by " + c.rule,
			"to admit them, run " + c.chain.LetIn(slices.Compact(ports))})
	}
	return out
}

func sortedPorts(ports []firewall.Published) []firewall.Published {
	return slices.SortedFunc(slices.Values(ports), func(a, b firewall.Published) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Number, b.Number), a.HostIP.Compare(b.HostIP))
	})
}

// portNames names some of the ports, each once for both families.
func portNames(ports []firewall.Published) string {
	var names []string
	for _, p := range sortedPorts(ports) {
		names = append(names, p.String())
	}
	return some(slices.Compact(names))
}
