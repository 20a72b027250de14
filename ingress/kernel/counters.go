package kernel

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	tallykernel "github.com/swarmnet/swarmnet/overlay/tally/kernel"
)

// Counting returns the same choice of Balancer, but the Balancer also counts connections to virtual addresses without
// backends.
func (c Choice) Counting() Choice {
	c.countsRefusals = true
	return c
}

// withRefusalCounters returns a sandbox's table with counters of refused connections, if the balancer counts them. The
// counters and the refuseRules share a chain of their own, so that other packets pass no additional rule.
func (n *NFTables) withRefusalCounters(t nft.Table) nft.Table {
	if !n.countsRefusals {
		return t
	}
	count := tallykernel.CountEmptyVIPs(&t) // adds its counters to t
	refusing := nft.Chain{Name: "no_backend", Rules: []nft.Rule{nft.R(nft.INet, count)}}
	for _, v6 := range families {
		set := refusedSetName(v6)
		rules := refuseRules(set, v6)
		jump := nft.R(nft.INet, nft.NFProto(v6), nft.CTNew(), nft.In(set, nft.FieldDaddr(v6)),
			nft.JumpChain(refusing.Name))
		// t has these rules already, in a row, and equal rules have equal IDs. The jump replaces them in each chain.
		for i, c := range t.Chains {
			if at := slices.IndexFunc(c.Rules, func(r nft.Rule) bool { return r.ID == rules[0].ID }); at >= 0 {
				t.Chains[i].Rules = slices.Replace(c.Rules, at, at+len(rules), jump)
			}
		}
		refusing.Rules = append(refusing.Rules, rules...)
	}
	t.Chains = append(t.Chains, refusing)
	return t
}

// addHeldPortCounters adds counters to the host's table. It returns the rule that counts the connections to ports
// without backends.
//
// The rule is for the chain input. Connections to ports with backends are translated earlier and never get there. So a
// new connection to a bound port is about to be refused. The set held has the ports that are bound on all addresses,
// and held4_at and held6_at those on one.
func addHeldPortCounters(t *nft.Table, oneFamily []heldMatch) nft.Rule {
	// An "empty" port has no backends. nft.Live matches only in a table that the daemon created, not in a saved copy.
	count := tallykernel.CountEmptyPorts(t)
	counting := nft.Chain{Name: "no_backend", Rules: []nft.Rule{
		nft.R(nft.INet, nft.In("held", nft.FieldProto, nft.FieldPort), nft.Live(), count),
	}}
	for _, v6 := range families {
		held := nft.InProtoPortDaddr("held"+familySuffix(v6)+"_at", v6)
		counting.Rules = append(counting.Rules, nft.R(nft.INet, nft.NFProto(v6), held, nft.Live(), count))
	}
	for _, m := range oneFamily {
		addRule(&counting, m.family, m.toPorts, nft.Live(), count)
	}
	t.Chains = append(t.Chains, counting)
	return nft.R(nft.INet, nft.CTNew(), nft.JumpChain(counting.Name))
}
