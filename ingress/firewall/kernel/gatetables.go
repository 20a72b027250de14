package kernel

import (
	"cmp"
	"maps"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// The gate's chains lie between those of ingress/kernel that mark a packet as firewall.Unchecked (-150) and that
// translate it (-100). The copies run between saving and restoring marks, in the order of their originals.
const (
	savePriority    = -149
	restorePriority = -131
	admitPriority   = -130
)

// refuseChain marks a packet as firewall.Refused. It then stays untranslated, and meets the host's own rules, which
// drop, reject and log it as usual.
const refuseChain = "refuse"

// stage is a kind of packets, for which the gate has a copy of its own of each base chain.
type stage struct {
	name  string
	state uint32 // the conntrack state of the packets
	// chainType is that of the base chains. Those of type nat see only a connection's first packet. The kernel runs them
	// all from one hook with the priority -100.
	chainType string
	// entry returns the rules of a base chain, which lead these packets to a chain and accept all others.
	entry func(family nft.Family, chain string) []nft.RawRule
	// refusal replaces the verdicts drop and reject.
	refusal expr.Verdict
}

// hookChain returns a base chain of the stage.
func (s stage) hookChain(name string, priority int32, rules []nft.RawRule) nft.RawChain {
	base := &nft.Base{Type: s.chainType, Hook: unix.NF_INET_PRE_ROUTING, Priority: priority}
	return withOwnNames(nft.RawChain{Name: s.name + "-hook." + name, Base: base, Rules: rules})
}

// openingStage is for the first packet of a connection.
func openingStage() stage {
	return stage{
		name: "new", state: stateNew, chainType: "nat", refusal: expr.Verdict{Kind: expr.VerdictGoto, Chain: refuseChain},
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
	return stage{name: "established", state: stateEstablished, chainType: "filter", entry: entry,
		refusal: expr.Verdict{Kind: expr.VerdictDrop}}
}

func rawRule(f nft.Family, parts ...nft.Part) nft.RawRule {
	return nft.RawRule{Exprs: nft.R(f, parts...).Exprs}
}

// copiedRules is the desired state of a gate's copies.
type copiedRules struct {
	tables     []tableCopy
	unrepeated []firewall.Unrepeated
	// changesSilently is set if the originals can change without a kernel event.
	changesSilently bool
	// setsInRules has the original sets whose elements are part of the copied rules, such as verdict maps.
	setsInRules map[setID]bool
	// markingStages are those in which a copy sets marks.
	markingStages []stage
}

// tableCopy is the copy of one of the host's tables.
type tableCopy struct {
	nft.RawTable
	original string                // describes the host's table
	sources  map[string]listSource // by the names of its Lists
	err      error                 // why the original could not be read
}

// copyTables returns a copy of each of the host's tables that takes part in refusing packets. Marks are only copied if a
// rule tests them.
func copyTables(tables []inputTable, stages []stage) copiedRules {
	all := copyBases(tables, stages, false)
	setsMarks := slices.ContainsFunc(all, func(c *copier) bool { return c.setsMarks })
	if setsMarks && slices.ContainsFunc(all, func(c *copier) bool { return c.testsMarks && c.effect.refuses }) {
		all = copyBases(tables, stages, true)
	}
	out := copiedRules{setsInRules: map[setID]bool{}}
	for _, from := range tables {
		out.changesSilently = out.changesSilently || from.legacy
		ofTable := slices.DeleteFunc(slices.Clone(all), func(c *copier) bool { return c.from.copyID() != from.copyID() })
		for _, c := range ofTable {
			out.changesSilently = out.changesSilently || c.changesSilently
			out.unrepeated = appendNew(out.unrepeated, c.unrepeated)
			for name := range c.setsInRules {
				out.setsInRules[setID{from.id, name}] = true
			}
		}
		if t := joinCopies(from, ofTable); t.err != nil || len(t.Chains) > 0 {
			out.tables = append(out.tables, t)
		}
	}
	for _, s := range stages {
		if slices.ContainsFunc(all, func(c *copier) bool { return c.stage.name == s.name && c.isNeeded && c.copiesMarks && c.setsMarks }) {
			out.markingStages = append(out.markingStages, s)
		}
	}
	return out
}

// copyBases copies each base chain for each stage. A copy is needed if it can refuse a packet. It also is if it changes
// state on which a refusal in its stage, or in a later one, may depend.
func copyBases(tables []inputTable, stages []stage, copiesMarks bool) (all []*copier) {
	var priorities []int32
	for _, from := range tables {
		for _, b := range from.bases {
			priorities = append(priorities, b.priority)
		}
	}
	priorities = slices.Compact(slices.Sorted(slices.Values(priorities)))
	for _, s := range slices.Backward(stages) {
		ofLaterStages := len(all)
		for _, from := range tables {
			for _, b := range from.bases {
				c := newCopier(from, s, copiesMarks)
				c.copyBase(b, min(savePriority+1+int32(slices.Index(priorities, b.priority)), restorePriority-1))
				all = append(all, c)
			}
		}
		mayRefuse := slices.ContainsFunc(all, func(c *copier) bool { return c.effect.refuses })
		for _, c := range all[ofLaterStages:] {
			c.isNeeded = c.effect.refuses || c.effect.updates && mayRefuse
		}
	}
	return all
}

// joinCopies returns the table with the needed copies of a table's base chains.
func joinCopies(from inputTable, copies []*copier) tableCopy {
	t := tableCopy{RawTable: nft.RawTable{TableID: from.copyID()}, original: from.String(), sources: map[string]listSource{}, err: from.err}
	chains, sets, lists, objects := map[string]nft.RawChain{}, map[string]nft.RawSet{}, map[string]nft.RawSet{}, map[string]nft.RawObject{}
	for _, c := range copies {
		t.err = cmp.Or(t.err, c.err)
		if !c.isNeeded {
			continue
		}
		maps.Copy(chains, c.chains)
		maps.Copy(sets, c.fixedSets)
		maps.Copy(objects, c.objects)
		for name, l := range c.lists {
			lists[name] = nft.RawSet{Name: name, Attrs: l.declared}
			if l.source != nil {
				t.sources[name] = l.source
			}
		}
	}
	if len(chains) > 0 {
		refuse := rawRule(t.Family, nft.SetPriority(firewall.Refused), nft.Accept())
		chains[refuseChain] = nft.RawChain{Name: refuseChain, Rules: []nft.RawRule{refuse}}
	}
	t.Chains, t.Sets, t.Lists, t.Objects = valuesByName(chains), valuesByName(sets), valuesByName(lists), valuesByName(objects)
	return t
}

func valuesByName[T any](m map[string]T) (out []T) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[name])
	}
	return out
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
