package kernel

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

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
	from      inputTable
	stage     stage
	prefix    string // of the names of its chains, verdict maps and anonymous sets
	marksVary bool
	effects   map[string]effect // by the name of the original chain

	chains          []nft.RawChain
	namedSets       map[string]nft.RawSet
	unrepeated      []firewall.Unrepeated
	setsMarks       bool
	readsDynamicSet bool
	err             error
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

func newCopier(from inputTable, s stage, base string, marksVary bool) *copier {
	return &copier{from: from, stage: s, prefix: s.name + "." + base + ".", marksVary: marksVary,
		effects: map[string]effect{}, namedSets: map[string]nft.RawSet{}}
}

// copyBase copies a base chain, and reports whether it may refuse a packet.
func (c *copier) copyBase(b inputChain) bool {
	v, e := c.copyVerdict(expr.Verdict{Kind: expr.VerdictJump, Chain: b.name})
	policy := nft.RawChain{Name: c.stage.name + "-policy." + b.name, Rules: []nft.RawRule{verdictRule(v)}}
	if b.drops && e.continues {
		policy.Rules, e.refuses = append(policy.Rules, verdictRule(c.stage.refusal)), true
	}
	hook := nft.RawChain{Name: c.stage.name + "-hook." + b.name, Base: &c.stage.hook,
		Rules: c.stage.entry(c.from.family, policy.Name)}
	c.chains = append(c.chains, policy, hook)
	return e.refuses
}

func verdictRule(v expr.Verdict) nft.RawRule { return nft.RawRule{Exprs: [][]byte{verdictExpr(v)}} }

// copyChain copies a chain once, if it matters, and returns its effect.
func (c *copier) copyChain(name string) effect {
	if e, isKnown := c.effects[name]; isKnown {
		return e
	}
	c.effects[name] = effect{returns: true} // the kernel allows no loops, but the rules may change while they are read
	rules, err := c.from.rules(name)
	c.err = cmp.Or(c.err, err)
	out, total := nft.RawChain{Name: c.prefix + name}, effect{}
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
		c.chains = append(c.chains, out)
	}
	c.effects[name] = total
	return total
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
		e := c.copyChain(v.Chain)
		v.Chain = c.prefix + v.Chain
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
		// The packet may or may not match. It gets in only if it would in both cases.
		mayClose := r.effect.refuses || r.effect.returns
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
		exprs = appendExpr(exprs, decodeExpr(nftables.TableFamily(c.from.family), e))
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
	chain := firewall.Chain{Family: c.from.family.String(), Table: c.from.name, Legacy: c.from.legacy}
	c.unrepeated = append(c.unrepeated,
		firewall.Unrepeated{Name: chain.Qualify(name), Part: r.unknown, Family: chain.Family, Rule: known})
}

func (c *copier) addClause(r *ruleCopy, cl clause) {
	unknown := c.unknownIn(cl)
	r.unknown = cmp.Or(r.unknown, unknown)
	switch last := cl.last(); roleOf(last) {
	case marks:
		c.setsMarks = true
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
			r.updates = r.updates || roleOf(last) == updates
		}
	}
}

// unknownIn returns the label of the first expression that cannot be repeated, or "".
func (c *copier) unknownIn(cl clause) string {
	for _, e := range cl {
		switch r := roleOf(e); {
		case r == unknownCondition, r == unknownVerdict:
			return label(e)
		case c.marksVary && concernsMark(e) && roleOf(cl.last()) != marks:
			return "mark"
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
		if matches, known := matchesState(decodeMatch(nftables.TableFamily(c.from.family), a), c.stage.state); known {
			return nil, matches
		}
	}
	value, known := cl.knownValue(c.stage.state)
	switch op := a.number(unix.NFTA_CMP_OP); {
	case !known:
	case exprName(last) == "cmp" && (op == unix.NFT_CMP_EQ || op == unix.NFT_CMP_NEQ):
		return nil, bytes.Equal(value, a.value(unix.NFTA_CMP_DATA)) == (op == unix.NFT_CMP_EQ)
	case exprName(last) == "lookup":
		elems, err := c.from.elements(a.text(unix.NFTA_LOOKUP_SET))
		if err != nil || slices.ContainsFunc(elems, isIntervalEnd) {
			break
		}
		i := slices.IndexFunc(elems, func(e attrs) bool { return bytes.Equal(e.value(unix.NFTA_SET_ELEM_KEY), value) })
		if i >= 0 && elems[i].verdict(unix.NFTA_SET_ELEM_DATA) != nil {
			return clause{verdictExpr(*elems[i].verdict(unix.NFTA_SET_ELEM_DATA))}, true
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

// copyClause copies a clause with its sets. It returns the anonymous ones, and the effect of a verdict map.
func (c *copier) copyClause(cl clause) (exprs []attrs, anonymous []nft.RawSet, verdicts effect) {
	verdicts.continues = true // if the map lacks the key
	for _, e := range cl {
		name, a := exprName(e), exprData(e)
		if name == "lookup" || name == "dynset" {
			const nameAttr = unix.NFTA_LOOKUP_SET // and NFTA_DYNSET_SET_NAME
			set, isAnonymous, ofSet := c.copySet(a.text(nameAttr), name == "lookup")
			if isAnonymous {
				anonymous = append(anonymous, set)
			}
			a, verdicts = a.withText(nameAttr, set.Name), verdicts.or(ofSet)
		}
		if name == "dynset" {
			a = resendableDynset(a)
		}
		exprs = append(exprs, newExpr(name, a))
	}
	return exprs, anonymous, verdicts
}

// resendableDynset corrects the two attributes that the kernel does not accept as it lists them.
func resendableDynset(a attrs) attrs {
	if bytes.Equal(a.at(unix.NFTA_DYNSET_TIMEOUT), make([]byte, 8)) {
		a = a.without(unix.NFTA_DYNSET_TIMEOUT)
	}
	const expressions, hasExpressions = 10, 2 // NFTA_DYNSET_EXPRESSIONS, NFT_DYNSET_F_EXPR
	if a.at(expressions) != nil {
		a = a.withNumber(unix.NFTA_DYNSET_FLAGS, a.number(unix.NFTA_DYNSET_FLAGS)|hasExpressions)
	}
	return a
}

// elementTimeout keeps a copied element until a reading finds that the original has expired.
var elementTimeout = binary.BigEndian.AppendUint64(nil, uint64((365 * 24 * time.Hour).Milliseconds()))

// copySet copies a set, and returns the effect of its verdicts. Unless a rule looks it up, the copy is empty: the
// elements of a meter change with each client, and concern only the host's own ports.
func (c *copier) copySet(name string, isLookedUp bool) (out nft.RawSet, isAnonymous bool, verdicts effect) {
	declared, err := c.from.set(name)
	c.err = cmp.Or(c.err, err)
	flags := declared.number(unix.NFTA_SET_FLAGS)
	isAnonymous = flags&unix.NFT_SET_ANONYMOUS != 0
	out = nft.RawSet{Name: name, Attrs: declared.only(unix.NFTA_SET_FLAGS, unix.NFTA_SET_KEY_TYPE, unix.NFTA_SET_KEY_LEN,
		unix.NFTA_SET_DATA_TYPE, unix.NFTA_SET_DATA_LEN, unix.NFTA_SET_POLICY, unix.NFTA_SET_DESC, unix.NFTA_SET_TIMEOUT,
		unix.NFTA_SET_GC_INTERVAL, unix.NFTA_SET_USERDATA, setExpr, setExpressions)}
	if isAnonymous || declared.number(unix.NFTA_SET_DATA_TYPE) == unix.NFT_DATA_VERDICT {
		out.Name = c.prefix + name
	}
	var elems []attrs
	if isLookedUp {
		elems, err = c.from.elements(name)
		c.err = cmp.Or(c.err, err)
		c.readsDynamicSet = c.readsDynamicSet || flags&(unix.NFT_SET_TIMEOUT|unix.NFT_SET_EVAL) != 0
	}
	for _, e := range elems {
		if v := e.verdict(unix.NFTA_SET_ELEM_DATA); v != nil {
			copied, ofVerdict := c.copyVerdict(*v)
			e, verdicts = e.withVerdict(unix.NFTA_SET_ELEM_DATA, copied), verdicts.or(ofVerdict)
		}
		if flags&unix.NFT_SET_TIMEOUT != 0 && !isIntervalEnd(e) {
			e = e.with(unix.NFTA_SET_ELEM_TIMEOUT, elementTimeout)
		}
		out.Elems = append(out.Elems, e)
	}
	if _, have := c.namedSets[out.Name]; !isAnonymous && (isLookedUp || !have) {
		c.namedSets[out.Name] = out
	}
	return out, isAnonymous, verdicts
}
