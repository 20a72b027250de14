package flows

import (
	"net/netip"

	"go4.org/netipx"
)

// Networks are isolated from each other. The fabric drops a packet for another network, and no server counts it. So the
// client's counters stand for it. If the client's node has that network, Names knows the owner of the address.
// Otherwise only the manager that asks knows that the address is not an outside one.

// isolatedFlows returns a function that gives the verdict Refused to the flows of containers to the cluster's subnets.
// An address that has answered belongs to a host outside after all.
func (h *History) isolatedFlows(subnets *netipx.IPSet) func(Key) Key {
	hasAnswered := map[Party]bool{}
	for k := range h.Outcomes {
		if k.To.Kind == Outside && k.Verdict == Accepted && k.Outcome != Unanswered {
			hasAnswered[k.To] = true
		}
	}
	return func(k Key) Key {
		if subnets == nil || k.To.Kind != Outside || k.Verdict != Accepted || hasAnswered[k.To] {
			return k
		}
		if a, err := netip.ParseAddr(k.To.Name); err == nil && subnets.Contains(a) {
			k.Verdict = Refused
		}
		return k
	}
}

// ParseSubnets returns Query.Subnets. It skips the texts that are no subnet.
func ParseSubnets(list []string) *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, text := range list {
		if p, err := netip.ParsePrefix(text); err == nil {
			b.AddPrefix(p)
		}
	}
	set, _ := b.IPSet() // it fails only for invalid prefixes
	return set
}
