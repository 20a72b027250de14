package kernel

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/nftables"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// confinementLifetime is how long a Confinement keeps what it has read.
const confinementLifetime = 2 * time.Second

// Confinement knows the sources whose traffic to the internet the host drops, marks or routes by a rule of their own, as
// a VPN's kill switch does. It does not read sets. It is safe for concurrent use.
type Confinement struct {
	link string

	mu      sync.Mutex
	sources []netip.Prefix
	readAt  time.Time
}

// NewConfinement returns a Confinement for the packets that arrive on a link of the caller's namespace.
func NewConfinement(link string) *Confinement { return &Confinement{link: link} }

// Has reports whether an address is confined. If the rules cannot be read, it uses the last ones.
func (c *Confinement) Has(a netip.Addr) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) > confinementLifetime {
		if sources, err := readConfined(c.link); err == nil {
			c.sources = sources
		}
		c.readAt = time.Now()
	}
	return slices.ContainsFunc(c.sources, func(p netip.Prefix) bool { return p.Bits() > 0 && p.Contains(a) })
}

func readConfined(link string) (out []netip.Prefix, err error) {
	host, err := nl.Open("")
	if err != nil {
		return nil, err
	}
	defer host.Close()
	routing, err := host.ForwardingRules(link)
	if err != nil {
		return nil, err
	}
	for _, r := range routing {
		if r.To.Bits() <= 0 {
			out = append(out, r.From)
		}
	}
	isIncoming := func(c firewall.Chain) bool { return c.Name == "INPUT" }
	chains := slices.DeleteFunc(legacyChainsOfAllTables(context.Background(), host.NS()), isIncoming)
	filtersForwarded := func(c *nftables.Chain) bool {
		return *c.Hooknum != *Input && *c.Hooknum != *Output && c.Type == nftables.ChainTypeFilter
	}
	err = eachBaseWhere(host.NS(), filtersForwarded, func(b base) error {
		chains = append(chains, b.readAll())
		return nil
	})
	for _, c := range chains {
		for _, r := range c.SourceRules(link) {
			if r.Confines {
				out = append(out, r.Sources...)
			}
		}
	}
	return out, err
}
