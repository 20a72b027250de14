package kernel

import (
	"maps"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// The gate's chains of type nat lie between those of ingress/kernel that mark a packet as firewall.Unchecked (-150) and
// that translate it (-100). Chains of that type see only a connection's first packet. The kernel runs them all from one
// hook with the priority -100.
var (
	copyHook        = nft.Base{Type: "nat", Hook: unix.NF_INET_PRE_ROUTING, Priority: -140}
	admitHook       = nft.Base{Type: "nat", Hook: unix.NF_INET_PRE_ROUTING, Priority: -130}
	establishedHook = nft.Base{Type: "filter", Hook: unix.NF_INET_PRE_ROUTING, Priority: -101}
)

// refuseChain marks a packet as firewall.Refused. It then stays untranslated, and meets the host's own rules, which
// drop, reject and log it as usual.
const refuseChain = "refuse"

// stage is a kind of packets, for which the gate has a copy of its own of each base chain.
type stage struct {
	name  string
	state uint32 // the conntrack state of the packets
	hook  nft.Base
	// entry returns the first rules of the base chain, which lead these packets to a chain and accept all others.
	entry func(family nft.Family, chain string) []nft.RawRule
	// refusal replaces the verdicts drop and reject.
	refusal expr.Verdict
}

// openingStage is for the first packet of a connection.
func openingStage() stage {
	return stage{
		name: "new", state: stateNew, hook: copyHook, refusal: expr.Verdict{Kind: expr.VerdictGoto, Chain: refuseChain},
		entry: func(f nft.Family, chain string) []nft.RawRule {
			return []nft.RawRule{rawRule(f, nft.PriorityIs(firewall.Unchecked), nft.GotoChain(chain))}
		},
	}
}

// establishedStage is for the client's later packets. Most firewalls accept those at once, and then get no copy for this
// stage, so requests cost nothing. A ban by fail2ban precedes that rule, and also ends open connections.
func (g *Gate) establishedStage() stage {
	entry := func(f nft.Family, chain string) []nft.RawRule {
		rules := []nft.RawRule{rawRule(f, nft.CTNotDNAT(), nft.Accept()), rawRule(f, nft.IIFName(g.cfg.Link), nft.Accept())}
		for _, a := range g.fabricAddrs {
			parts := []nft.Part{nft.CTReplySaddr(a), nft.CTOriginal(), nft.CTEstablished(), nft.GotoChain(chain)}
			switch {
			case f == nft.INet:
				rules = append(rules, rawRule(f, slices.Insert(parts, 0, nft.NFProto(a.Is6()))...))
			case (f == nft.IPv6) == a.Is6():
				rules = append(rules, rawRule(f, parts...))
			}
		}
		return rules
	}
	return stage{name: "established", state: stateEstablished, hook: establishedHook, entry: entry,
		refusal: expr.Verdict{Kind: expr.VerdictDrop}}
}

func rawRule(f nft.Family, parts ...nft.Part) nft.RawRule {
	return nft.RawRule{Exprs: nft.R(f, parts...).Exprs}
}

// copiedRules is the desired state of a gate.
type copiedRules struct {
	tables     []nft.RawTable
	unrepeated []firewall.Unrepeated
	// changesSilently is set if the originals can change without a kernel event.
	changesSilently bool
	// setsMarks is set if an original rule sets a mark.
	setsMarks bool
}

// copyTables returns the gate's tables: a copy of each of the host's tables that can drop something, and one that
// admits the packets which no copy has refused.
func copyTables(tables []inputTable, stages []stage) (copiedRules, error) {
	out, err := copyWithMarks(tables, stages, false)
	if out.setsMarks && err == nil {
		return copyWithMarks(tables, stages, true)
	}
	return out, err
}

// copyWithMarks is copyTables. The copies set no marks, because those would change the packet's route. So if marksVary,
// conditions on marks cannot be repeated.
func copyWithMarks(tables []inputTable, stages []stage, marksVary bool) (out copiedRules, err error) {
	admit := rawRule(nft.INet, nft.PriorityIs(firewall.Unchecked), nft.SetPriority(0))
	out.tables = []nft.RawTable{
		{Family: nft.INet, Name: gatePrefix, Chains: []nft.RawChain{{Name: "admit", Base: &admitHook, Rules: []nft.RawRule{admit}}}},
	}
	for _, from := range tables {
		out.changesSilently = out.changesSilently || from.legacy
		t, sets := nft.RawTable{Family: from.family, Name: from.copyName()}, map[string]nft.RawSet{}
		for _, b := range from.bases {
			for _, s := range stages {
				c := newCopier(from, s, b.name, marksVary)
				mayRefuse := c.copyBase(b)
				if c.err != nil {
					return out, c.err
				}
				out.setsMarks = out.setsMarks || c.setsMarks
				if !mayRefuse {
					continue
				}
				t.Chains = append(t.Chains, c.chains...)
				for name, set := range c.namedSets {
					if len(set.Elems) >= len(sets[name].Elems) { // it is empty if this stage only fills it
						sets[name] = set
					}
				}
				out.changesSilently = out.changesSilently || c.readsDynamicSet
				out.unrepeated = appendNew(out.unrepeated, c.unrepeated)
			}
		}
		if len(t.Chains) == 0 {
			continue
		}
		refuse := rawRule(t.Family, nft.SetPriority(firewall.Refused), nft.Accept())
		t.Chains = append(t.Chains, nft.RawChain{Name: refuseChain, Rules: []nft.RawRule{refuse}})
		for _, name := range slices.Sorted(maps.Keys(sets)) {
			t.Sets = append(t.Sets, sets[name])
		}
		out.tables = append(out.tables, t)
	}
	return out, nil
}

// appendNew appends the rules that the list lacks. Each stage finds most of them.
func appendNew(list, more []firewall.Unrepeated) []firewall.Unrepeated {
	for _, u := range more {
		if !slices.ContainsFunc(list, func(have firewall.Unrepeated) bool { return have.Name == u.Name }) {
			list = append(list, u)
		}
	}
	return list
}
