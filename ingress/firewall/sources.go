package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// SourceRule is a rule that filters, translates, marks or routes packets by their source address.
type SourceRule struct {
	Name    string
	Sources []netip.Prefix
	// Shape is the same for the rules of one chain that differ only in their sources.
	Shape string
}

// SourceRules returns the rules by source address that packets from the link pass. It leaves out Docker's own rules.
func (c Chain) SourceRules(link string) (out []SourceRule) {
	seen := map[string]bool{c.Name: true}
	// If the rules are the elements of a set, outer names the rule with that set.
	var walk func(chain, outer string, rules []Rule)
	walk = func(chain, outer string, rules []Rule) {
		for i, r := range rules {
			if !names(r.IIF, link) {
				continue
			}
			name := cmp.Or(outer, c.Qualify(fmt.Sprintf("rule %d of chain %s", i+1, chain)))
			if sources := c.sourcesOf(r); len(sources) > 0 && r.hasEffect() && !c.isDockers(chain, r) {
				out = append(out, SourceRule{name, sources, c.shape(chain, r)})
			}
			switch {
			case r.Action != Jump || seen[r.To]:
			case r.Expanded:
				walk(chain, name, c.Others[r.To])
			default:
				seen[r.To] = true
				walk(r.To, "", c.Others[r.To])
			}
		}
	}
	walk(c.Name, "", c.Rules)
	return out
}

func (c Chain) sourcesOf(r Rule) []netip.Prefix {
	if p := cmp.Or(r.Source, r.NotSource); p.IsValid() {
		return []netip.Prefix{p}
	}
	return c.SourceSets[r.SourceSet]
}

func (c Chain) shape(chain string, r Rule) string {
	r.Source, r.NotSource, r.SourceSet = netip.Prefix{}, netip.Prefix{}, ""
	return fmt.Sprint(c.Qualify(chain), r)
}

// Confines reports whether the chain singles out a source on the link, and may drop or mark its DNS queries to any
// server. Rules for all packets do not count, because they are not what a kill switch looks like.
func (c Chain) Confines(link string, source netip.Addr) bool {
	if c.Family == "ip" && !source.Is4() || c.Family == "ip6" && source.Is4() {
		return false
	}
	w := confinementWalk{chain: c, seen: map[visit]bool{}}
	w.query = Packet{IIF: link, Proto: protocols["udp"], Port: 53, Source: source}
	return w.walk(visit{chain: c.Name, sure: true}, c.Rules) == dropped
}

// confinementWalk follows a query through a chain. Its output interface and its destination are unknown.
type confinementWalk struct {
	chain Chain
	query Packet
	seen  map[visit]bool
}

// visit is the way into a chain.
type visit struct {
	chain            string
	bySource, byLink bool // a rule on the way has named the query's source address, or its link
	sure             bool // the query surely gets here
	doubtful         bool // a rule on the way has further conditions, so the link alone does not make it a kill switch
}

// walk returns dropped if the query is confined.
func (w confinementWalk) walk(at visit, rules []Rule) outcome {
	for _, r := range rules {
		next, applies := w.pass(at, r)
		if !applies {
			continue
		}
		drops, marks := r.Action == Drop, r.target() == "MARK" || r.target() == "CONNMARK"
		switch {
		case next.bySource && (drops || marks), next.byLink && drops && !next.doubtful:
			return dropped
		case r.Action == Accept && next.sure:
			return accepted
		case r.Action == Return && next.sure:
			return goesOn
		case r.Action == Jump && !w.seen[next]:
			w.seen[next] = true
			if got := w.walk(next, w.chain.Others[r.To]); got != goesOn {
				return got
			}
		}
	}
	return goesOn
}

// pass adds the conditions of a rule to a way. It returns false if the rule is not for queries to any server.
func (w confinementWalk) pass(at visit, r Rule) (next visit, applies bool) {
	oif := r.OIF
	r.OIF = "" // a kill switch names the VPN's interface, or the uplink
	mayMatch, _ := r.matches(w.query)
	otherFamily := r.AddrBits != 0 && r.AddrBits != w.query.Source.BitLen()
	if !mayMatch || otherFamily || r.Destination.Bits() > 0 || r.NotSource.Contains(w.query.Source) {
		return visit{}, false
	}
	hasSource := func(p netip.Prefix) bool { return p.Bits() > 0 && p.Contains(w.query.Source) }
	namesSource := !r.SourceNegated && slices.ContainsFunc(w.chain.sourcesOf(r), hasSource)
	understood := !r.Partly || r.Remainder == Holds && (namesSource || r.SourceSet == "" && !r.SourceNegated)
	// A drop from the link to one interface more likely guards a LAN, unless it also names the source.
	toOneInterface := oif != "" && !strings.HasPrefix(oif, "!")
	return visit{
		chain:    r.To,
		bySource: at.bySource || namesSource,
		byLink:   at.byLink || r.IIF != "" && !strings.HasPrefix(r.IIF, "!"),
		sure:     at.sure && understood && oif == "",
		doubtful: at.doubtful || !understood || toOneInterface,
	}, true
}

// target returns the name of a rule's target in iptables, or of the chain to which it jumps.
func (r Rule) target() string { return cmp.Or(r.To, r.Target) }

// hasEffect reports whether a rule does more than count or log.
func (r Rule) hasEffect() bool {
	if target := r.target(); target != "" {
		return !slices.Contains([]string{"LOG", "NFLOG", "TRACE"}, target)
	}
	return r.Action != Other
}

// isDockers reports whether Docker has made a rule for a network of its own. Such rules stay when Docker stops.
func (c Chain) isDockers(chain string, r Rule) bool {
	ownChain := c.Table == "docker-bridges" || strings.HasPrefix(chain, "DOCKER") && chain != "DOCKER-USER"
	leavesBridge := strings.HasPrefix(r.OIF, "!docker") || strings.HasPrefix(r.OIF, "!br-")
	hairpin := r.Source.IsSingleIP() && r.Source == r.Destination
	return ownChain || r.target() == "MASQUERADE" && (leavesBridge || hairpin)
}
