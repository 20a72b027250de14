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
	// Confines is set if the rule may drop or mark a DNS query from Sources to any server.
	Confines bool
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
				out = append(out, SourceRule{name, sources, c.shape(chain, r), r.confines(link)})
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

func (r Rule) confines(link string) bool {
	query := Packet{IIF: link, Proto: protocols["udp"], Port: 53}
	r.OIF = "" // a kill switch names the VPN's interface, or the uplink
	mayMatch, _ := r.matches(query)
	diverts := r.Action == Drop || r.target() == "MARK" || r.target() == "CONNMARK"
	return mayMatch && diverts && !r.SourceNegated && r.Destination.Bits() <= 0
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
