package kernel

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"go4.org/netipx"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// SourceRules returns the rules of other firewalls that treat packets from the link by their source address, in chains
// of any type. It leaves out the rules that it cannot read, and the elements of sets that overlap none of wanted.
func SourceRules(ctx context.Context, ns *netns.Handle, link string, wanted []netip.Prefix) (out []firewall.SourceRule) {
	seesLink := func(c *nftables.Chain) bool { return *c.Hooknum != *Output }
	_ = eachBaseWhere(ns, seesLink, func(b base) error {
		c := b.readAll()
		c.SourceSets = b.sourceSets(c, wanted)
		out = append(out, c.SourceRules(link)...)
		return nil
	})
	for _, c := range legacyChainsOfAllTables(ctx, ns) {
		out = append(out, c.SourceRules(link)...)
	}
	return out
}

// sourceSets reads the sets in which the rules of a chain look up source addresses.
func (b base) sourceSets(c firewall.Chain, wanted []netip.Prefix) map[string][]netip.Prefix {
	sets := map[string][]netip.Prefix{}
	isOther := func(p netip.Prefix) bool { return !slices.ContainsFunc(wanted, p.Overlaps) }
	for _, rules := range append(slices.Collect(maps.Values(c.Others)), c.Rules) {
		for _, r := range rules {
			if _, known := sets[r.SourceSet]; r.SourceSet != "" && !known {
				elems, _ := b.elements(r.SourceSet)
				sets[r.SourceSet] = slices.DeleteFunc(prefixesIn(elems), isOther)
			}
		}
	}
	return sets
}

// prefixesIn converts the elements of a set of addresses. For intervals, see comparisons.
func prefixesIn(elems []nftables.SetElement) (out []netip.Prefix) {
	sortElements(elems)
	for i, e := range elems {
		first, ok := netip.AddrFromSlice(e.Key)
		if !ok || e.IntervalEnd {
			continue
		}
		last := first
		if i+1 < len(elems) && elems[i+1].IntervalEnd {
			end, _ := netip.AddrFromSlice(elems[i+1].Key)
			last = end.Prev()
		}
		out = netipx.IPRangeFrom(first, last).AppendPrefixes(out)
	}
	return out
}

// legacyChainsOfAllTables returns the base chains of iptables-legacy that packets from other hosts may pass.
func legacyChainsOfAllTables(ctx context.Context, ns *netns.Handle) (out []firewall.Chain) {
	for _, family := range []string{"ip", "ip6"} {
		for _, table := range LegacyTables(ns, family == "ip6") {
			list, _ := run(ctx, ns, family+"tables-legacy", "-w", "-t", table, "-S")
			for _, name := range []string{"PREROUTING", "INPUT", "FORWARD", "POSTROUTING"} {
				c := firewall.Listed(family, name, list)
				c.Table, c.Legacy = table, true
				out = append(out, c)
			}
		}
	}
	return out
}
