package kernel

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// copier copies a base chain, with the chains and sets that it uses, for the packets of one stage. The expressions stay
// as they are, so the kernel evaluates them exactly as it does the originals. The copy leaves out all that cannot
// change the verdict.
type copier struct {
	from        inputTable
	stage       stage
	copiesMarks bool
	copied      map[string]chainCopy // by the name of the original chain

	// These have what the copy consists of, by name.
	chains    map[string]nft.RawChain
	fixedSets map[string]nft.RawSet
	lists     map[string]listCopy
	objects   map[string]nft.RawObject

	effect                effect // of the base chain
	isNeeded              bool   // see copyBases
	unrepeated            []firewall.Unrepeated
	setsMarks, testsMarks bool
	setsInRules           map[string]bool // see copiedRules
	changesSilently       bool
	err                   error
}

// chainCopy describes the copy of a chain. It only exists if its effect matters.
type chainCopy struct {
	name   string
	effect effect
}

// effect describes what a chain or a verdict can do to a packet.
type effect struct {
	accepts, refuses bool
	updates          bool // it changes state that other rules read
	returns          bool // the packet may leave the current chain without a verdict
	continues        bool // the packet may reach the next rule
}

func (e effect) or(f effect) effect {
	return effect{e.accepts || f.accepts, e.refuses || f.refuses, e.updates || f.updates, e.returns || f.returns,
		e.continues || f.continues}
}

// matters reports whether a chain with this effect differs from an empty one.
func (e effect) matters() bool { return e.accepts || e.refuses || e.updates }

func newCopier(from inputTable, s stage, copiesMarks bool) *copier {
	return &copier{from: from, stage: s, copiesMarks: copiesMarks, copied: map[string]chainCopy{},
		chains: map[string]nft.RawChain{}, fixedSets: map[string]nft.RawSet{}, lists: map[string]listCopy{},
		objects: map[string]nft.RawObject{}, setsInRules: map[string]bool{}}
}

// copyBase copies a base chain to a hook with the given priority.
func (c *copier) copyBase(b inputChain, priority int32) {
	v, e := c.copyVerdict(expr.Verdict{Kind: expr.VerdictJump, Chain: b.name})
	policy := nft.RawChain{Name: c.stage.name + "-policy." + b.name, Rules: []nft.RawRule{verdictRule(v)}}
	if b.drops && e.continues {
		policy.Rules, e.refuses = append(policy.Rules, verdictRule(c.stage.refusal)), true
	}
	policy = withOwnNames(policy)
	hook := c.stage.hookChain(b.name, priority, c.stage.entry(c.from.id.Family, policy.Name))
	c.chains[policy.Name], c.chains[hook.Name], c.effect = policy, hook, e
}

func verdictRule(v expr.Verdict) nft.RawRule { return nft.RawRule{Exprs: [][]byte{verdictExpr(v)}} }

// copyChain copies a chain once.
func (c *copier) copyChain(name string) chainCopy {
	if copied, isKnown := c.copied[name]; isKnown {
		return copied
	}
	c.copied[name] = chainCopy{effect: effect{returns: true}} // the kernel allows no loops, but the rules may change while they are read
	rules, err := c.from.rules(name)
	c.err = cmp.Or(c.err, err)
	out, total := nft.RawChain{Name: c.stage.name + "." + name}, effect{}
	reachesEnd := true
	for i, exprs := range rules {
		r, e := c.copyRule(fmt.Sprintf("rule %d of chain %s", i+1, name), exprs)
		if e.matters() || e.returns {
			out.Rules = append(out.Rules, r)
		}
		total = total.or(e)
		if !e.continues {
			reachesEnd = false
			break
		}
	}
	total.returns, total.continues = total.returns || reachesEnd, false
	if total.matters() {
		out = withOwnNames(out)
		c.chains[out.Name] = out
	}
	c.copied[name] = chainCopy{out.Name, total}
	return c.copied[name]
}

// copyVerdict returns the copy of a verdict, and its effect.
func (c *copier) copyVerdict(v expr.Verdict) (expr.Verdict, effect) {
	switch v.Kind {
	case expr.VerdictAccept:
		return v, effect{accepts: true}
	case expr.VerdictContinue, expr.VerdictBreak:
		return v, effect{continues: true}
	case expr.VerdictReturn:
		return v, effect{returns: true}
	case expr.VerdictJump, expr.VerdictGoto:
		target := c.copyChain(v.Chain)
		e := target.effect
		v.Chain = target.name
		otherwise := expr.VerdictReturn
		if v.Kind == expr.VerdictJump {
			e.continues, e.returns, otherwise = e.returns, false, expr.VerdictContinue
		}
		if !e.matters() {
			v = expr.Verdict{Kind: otherwise}
		}
		return v, e
	}
	return c.stage.refusal, effect{refuses: true}
}

// ruleCopy is a rule while it is copied.
type ruleCopy struct {
	conditions  []attrs
	sets        []nft.RawSet
	updates     bool
	setsMark    bool
	verdict     []attrs // an immediate verdict, or the lookup in a verdict map with its loads
	verdictSets []nft.RawSet
	effect      effect // of the verdict
	unknown     string // the label of an expression that cannot be repeated
}

// copyRule returns the copy of a rule and its effect.
func (c *copier) copyRule(name string, exprs []attrs) (nft.RawRule, effect) {
	ignored := effect{continues: true}
	r := ruleCopy{effect: ignored}
	for _, cl := range splitClauses(exprs) {
		cl, mayMatch := c.resolve(cl)
		if !mayMatch {
			return nft.RawRule{}, ignored
		}
		if len(cl) > 0 {
			c.addClause(&r, cl)
		}
	}
	known := c.decode(r.conditions)
	if r.unknown != "" {
		// The packet may or may not match. It gets in only if it would in both cases. A mark may lead to a drop.
		mayClose := r.effect.refuses || r.effect.returns || r.setsMark
		c.noteUnrepeated(name, r, known, mayClose)
		if !mayClose {
			return nft.RawRule{}, ignored
		}
		r.verdict, r.verdictSets, r.effect = []attrs{verdictExpr(c.stage.refusal)}, nil, effect{refuses: true}
	}
	out := nft.RawRule{Proto: known.Proto, Sets: slices.Concat(r.sets, r.verdictSets)}
	for _, e := range slices.Concat(r.conditions, r.verdict) {
		out.Exprs = append(out.Exprs, e)
	}
	return out, r.effect.or(effect{updates: r.updates, continues: len(r.conditions) > 0})
}

func (c *copier) decode(conditions []attrs) firewall.Rule {
	var exprs []expr.Any
	for _, e := range conditions {
		exprs = appendExpr(exprs, decodeExpr(nftables.TableFamily(c.from.id.Family), e))
	}
	return read(exprs)
}

func (c *copier) noteUnrepeated(name string, r ruleCopy, known firewall.Rule, mayClose bool) {
	switch {
	case mayClose:
		known.Action = firewall.Drop
	case r.effect.accepts:
		known.Action = firewall.Accept
	default:
		return
	}
	chain := firewall.Chain{Family: c.from.id.Family.String(), Table: c.from.id.Name, Legacy: c.from.legacy}
	c.unrepeated = append(c.unrepeated,
		firewall.Unrepeated{Name: chain.Qualify(name), Part: r.unknown, Family: chain.Family, Rule: known})
}

func (c *copier) addClause(r *ruleCopy, cl clause) {
	unknown := c.unknownIn(cl)
	r.unknown = cmp.Or(r.unknown, unknown)
	last := cl.last()
	role := roleOf(last)
	c.setsMarks = c.setsMarks || role == marks
	c.testsMarks = c.testsMarks || role != marks && slices.ContainsFunc(cl, concernsMark)
	if role == marks && c.copiesMarks {
		role, r.setsMark = updates, true
	}
	switch role {
	case drops, unknownVerdict:
		r.verdict, r.effect = []attrs{verdictExpr(c.stage.refusal)}, effect{refuses: true}
	case decides:
		if v := exprData(last).verdict(unix.NFTA_IMMEDIATE_DATA); exprName(last) == "immediate" {
			copied, e := c.copyVerdict(*v)
			r.verdict, r.effect = []attrs{verdictExpr(copied)}, e
		} else {
			r.verdict, r.verdictSets, r.effect = c.copyClause(cl)
		}
	case tests, updates:
		if unknown == "" {
			exprs, sets, _ := c.copyClause(cl)
			r.conditions, r.sets = append(r.conditions, exprs...), append(r.sets, sets...)
			r.updates = r.updates || role == updates
		}
	}
}

// unknownIn returns the label of the first expression that cannot be repeated, or "".
func (c *copier) unknownIn(cl clause) string {
	for _, e := range cl {
		switch r := roleOf(e); {
		case r == unknownCondition, r == unknownVerdict:
			return label(e)
		case exprName(e) == "match" && label(e) == "set" && c.copyIPSetMatch(exprData(e)) == nil:
			return "set"
		}
	}
	return ""
}

// resolve decides a clause that looks only at the conntrack state. It returns no clause for a condition that holds, and
// the verdict for the lookup in a verdict map. It returns other clauses unchanged.
func (c *copier) resolve(cl clause) (rest clause, mayMatch bool) {
	last := cl.last()
	a := exprData(last)
	if exprName(last) == "match" {
		if matches, known := matchesState(decodeMatch(nftables.TableFamily(c.from.id.Family), a), c.stage.state); known {
			return nil, matches
		}
	}
	value, known := cl.knownValue(c.stage.state)
	switch op := a.number(unix.NFTA_CMP_OP); {
	case !known:
	case exprName(last) == "cmp" && (op == unix.NFT_CMP_EQ || op == unix.NFT_CMP_NEQ):
		return nil, bytes.Equal(value, a.value(unix.NFTA_CMP_DATA)) == (op == unix.NFT_CMP_EQ)
	case exprName(last) == "lookup":
		if declared, _ := c.from.set(a.text(unix.NFTA_LOOKUP_SET)); declared.number(unix.NFTA_SET_FLAGS)&unix.NFT_SET_INTERVAL != 0 {
			break
		}
		elems := c.readAsRules(a.text(unix.NFTA_LOOKUP_SET))
		i := slices.IndexFunc(elems, func(e element) bool { return e.key == string(value) })
		if i < 0 {
			i = slices.IndexFunc(elems, func(e element) bool { return e.key == "" }) // `*`
		}
		if i >= 0 && attrs(elems[i].data).verdict(unix.NFTA_SET_ELEM_DATA) != nil {
			return clause{verdictExpr(*attrs(elems[i].data).verdict(unix.NFTA_SET_ELEM_DATA))}, true
		}
		isNegated := a.number(unix.NFTA_LOOKUP_FLAGS)&unix.NFT_LOOKUP_F_INV != 0
		return nil, (i >= 0) != isNegated
	}
	return cl, true
}

// matchesState decides a match of iptables that looks only at the conntrack state.
func matchesState(m *expr.Match, state uint32) (matches, known bool) {
	const stateAlias = 1 << 13 // XT_CONNTRACK_STATE_ALIAS, for `-m state`
	info, ok := m.Info.(*xt.ConntrackMtinfo3)
	if !ok || info.MatchFlags&^stateAlias != uint16(xt.ConntrackState) {
		return false, false
	}
	isNegated := info.InvertFlags&uint16(xt.ConntrackState) != 0
	return (uint32(info.StateMask)&state != 0) != isNegated, true
}
