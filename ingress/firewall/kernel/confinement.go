package kernel

import (
	"context"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/nftables"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

const (
	// confinementLifetime is how long a Confinement answers without looking for changes.
	confinementLifetime = 2 * time.Second
	// maxVerdicts limits the remembered answers, because containers come and go.
	maxVerdicts = 1 << 14
)

// Confinement knows the sources whose traffic to the internet the host drops, marks or routes by a rule of their own, as
// a VPN's kill switch does. It reads the rules only after a change, and evaluates them once for each source. It does not
// read named sets. It is safe for concurrent use.
type Confinement struct {
	link string

	mu        sync.Mutex
	checkedAt time.Time
	routing   []nl.Rule
	chains    []firewall.Chain
	version   uint64 // of chains
	verdicts  map[netip.Addr]bool
}

// NewConfinement returns a Confinement for the packets that arrive on a link of the caller's namespace.
func NewConfinement(link string) *Confinement {
	return &Confinement{link: link, verdicts: map[netip.Addr]bool{}}
}

// Has reports whether a source address is confined. If the rules cannot be read, it uses the last ones.
func (c *Confinement) Has(source netip.Addr) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.checkedAt) > confinementLifetime {
		_ = c.refresh()
		c.checkedAt = time.Now()
	}
	confined, known := c.verdicts[source]
	if known {
		return confined
	}
	routes := func(r nl.Rule) bool {
		return r.V6 == source.Is6() && r.To.Bits() <= 0 && (r.From.Bits() <= 0 || r.From.Contains(source))
	}
	filters := func(chain firewall.Chain) bool { return chain.Confines(c.link, source) }
	confined = slices.ContainsFunc(c.routing, routes) || slices.ContainsFunc(c.chains, filters)
	if len(c.verdicts) >= maxVerdicts {
		clear(c.verdicts)
	}
	c.verdicts[source] = confined
	return confined
}

// refresh reads the host's rules, if they have changed.
func (c *Confinement) refresh() error {
	host, err := nl.Open("")
	if err != nil {
		return err
	}
	defer host.Close()
	routing, err := host.SelectiveRules(c.link)
	if err != nil {
		return err
	}
	if !slices.Equal(routing, c.routing) {
		c.routing = routing
		clear(c.verdicts)
	}
	version, err := firewallVersion(host.NS())
	if err != nil || version == c.version {
		return err
	}
	chains, err := forwardingChains(host.NS())
	if err != nil {
		return err
	}
	c.version, c.chains = version, chains
	clear(c.verdicts)
	return nil
}

// forwardingChains returns the other firewalls' chains that may drop or mark a forwarded packet.
func forwardingChains(ns *netns.Handle) ([]firewall.Chain, error) {
	isIncoming := func(c firewall.Chain) bool { return c.Name == "INPUT" }
	chains := slices.DeleteFunc(legacyChainsOfAllTables(context.Background(), ns), isIncoming)
	filtersForwarded := func(c *nftables.Chain) bool {
		return *c.Hooknum != *Input && *c.Hooknum != *Output && c.Type == nftables.ChainTypeFilter
	}
	err := eachBaseWhere(ns, filtersForwarded, func(b base) error {
		c := b.readAll()
		c.SourceSets = b.inlineSourceSets(c)
		chains = append(chains, c)
		return nil
	})
	return chains, err
}

// inlineSourceSets reads the sets of source addresses that are written into a chain's rules. Named sets are left out,
// because they may be long lists of bans that change all the time.
func (b base) inlineSourceSets(c firewall.Chain) map[string][]netip.Prefix {
	sets := map[string][]netip.Prefix{}
	for _, rules := range append(slices.Collect(maps.Values(c.Others)), c.Rules) {
		for _, r := range rules {
			if strings.HasPrefix(r.SourceSet, "__set") {
				elems, _ := b.elements(r.SourceSet) // the rule has just been deleted, so the version changes, too
				sets[r.SourceSet] = prefixesIn(elems)
			}
		}
	}
	return sets
}

// firewallVersion returns a number that changes with the rules of nftables and iptables-legacy.
func firewallVersion(ns *netns.Handle) (uint64, error) {
	conn, err := nft.Open(ns)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	generation, err := conn.Generation()
	if err != nil {
		return 0, err
	}
	digest := fnv.New64a()
	fmt.Fprint(digest, generation)
	for _, family := range []nft.Family{nft.IPv4, nft.IPv6} {
		for _, name := range LegacyTables(ns, family == nft.IPv6) {
			if err := writeLegacyRules(digest, ns, nft.TableID{Family: family, Name: name}); err != nil {
				return 0, err
			}
		}
	}
	return digest.Sum64(), nil
}

// writeLegacyRules writes a table of iptables-legacy without its counters. Such a table has no generation.
func writeLegacyRules(w io.Writer, ns *netns.Handle, id nft.TableID) error {
	var raw []byte
	err := ns.Do(func() (err error) {
		_, raw, err = getLegacyEntries(id)
		return err
	})
	if err != nil {
		return err
	}
	layout := legacyLayouts[id.Family]
	entries, err := splitLegacyEntries(layout, raw)
	for _, e := range entries {
		_, _ = w.Write(e.header[:layout.targetOffset])
		for _, x := range e.extensions {
			_, _ = io.WriteString(w, x.name)
			_, _ = w.Write(x.data)
		}
	}
	return err
}
