package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// ClosedPortCheck is the name of the check ClosedPorts.
const ClosedPortCheck = "closed-port"

// ClosedPorts reports the published ports that the host's firewall closes although nobody seems to have meant that. It
// needs only the facts about Published, the filter chains, the interfaces and the gate.
func ClosedPorts(f Facts) []Finding {
	if f.GateErr != nil {
		return append(strictlyRejectedPorts(f), Finding{ClosedPortCheck, Wrong, f.GateErr.Error(),
			"simplify that rule or chain, which `nft -a list ruleset` or `iptables-save` shows; " +
				"or set `host-firewall: off` in daemon.yaml, so that published ports bypass the firewall"})
	}
	return slices.Concat(strictlyRejectedPorts(f), unrepeatedRules(f), forgottenPorts(f))
}

// strictlyRejectedPorts reports the ports that firewalld rejects because it has not translated them itself.
func strictlyRejectedPorts(f Facts) []Finding {
	var rejected, public []firewall.Published
	for _, p := range sortedPorts(f.Published) {
		if !f.Firewalls(f.linkOf(p)).StrictlyRejects(p) {
			continue
		}
		rejected = append(rejected, p)
		if !p.HostIP.IsValid() && p.To.Addr().Is4() { // a forward-port applies to all addresses
			public = append(public, p)
		}
	}
	if rejected == nil {
		return nil
	}
	cure := "set `StrictForwardPorts=no` in /etc/firewalld/firewalld.conf and run `firewall-cmd --reload`, " +
		"which also opens the ports of Docker and Podman"
	if !f.FirewallOff {
		cure += "; swarmnet's still obey the zones"
	}
	if public != nil {
		cure += ". Or open " + portNames(public) + " to all clients of the default zone, despite any ban: " +
			firewall.LetPassStrict(public)
	}
	return one(ClosedPortCheck, Wrong, portNames(rejected)+": rejected by "+firewall.StrictSetting+", whatever the zones allow", cure)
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
	closures := map[firewall.Published]firewall.Closure{}
	openTo := map[string][]string{} // by port, for both families
	for _, p := range f.reachablePorts() {
		if c, isClosed := f.Firewalls(f.linkOf(p)).Forgotten(p); isClosed {
			closures[p] = c
			openTo[p.String()] = append(openTo[p.String()], c.OpenTo...)
		}
	}
	type cause struct {
		firewall.Closure
		published []firewall.Published
	}
	var causes []cause
	for _, p := range f.Published {
		closure, isClosed := closures[p]
		if !isClosed {
			continue
		}
		closure.OpenTo = slices.Compact(slices.Sorted(slices.Values(openTo[p.String()])))
		i := slices.IndexFunc(causes, func(c cause) bool { return isSameClosure(c.Closure, closure) })
		if i < 0 {
			i, causes = len(causes), append(causes, cause{Closure: closure})
		}
		causes[i].published = append(causes[i].published, p)
	}
	for _, c := range causes {
		out = append(out, closureNote(c.Closure, c.published))
	}
	return out
}

func isSameClosure(a, b firewall.Closure) bool {
	areOfUFW := a.Chain.Maker() == firewall.UFW && b.Chain.Maker() == firewall.UFW // one command opens both families
	return (a.Rule == b.Rule || areOfUFW) && slices.Equal(a.OpenTo, b.OpenTo)
}

func closureNote(c firewall.Closure, published []firewall.Published) Finding {
	var ports []firewall.Port
	for _, p := range sortedPorts(published) {
		ports = append(ports, firewall.Port{Number: p.Number, Protocol: p.Protocol})
	}
	found, cure := "closed to other machines by "+c.Rule, "to admit them, run "+c.Chain.LetIn(slices.Compact(ports))
	if len(c.OpenTo) > 0 {
		found = "open only to " + some(c.OpenTo) + ", and " + found
		cure += ". If it is meant to stay closed, a rule that names the port and its clients clears this note"
	}
	return Finding{ClosedPortCheck, Note, portNames(published) + ": " + found, cure}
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
