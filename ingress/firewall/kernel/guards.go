package kernel

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// legacyGuardsPause is the minimum time between two readings of iptables-legacy, which shows no sign of a change.
const legacyGuardsPause = time.Second

// Guards reads the addresses that other firewalls guard against the link: see firewall.Chain.GuardedAddrs. It is not
// safe for concurrent use.
type Guards struct {
	cfg          Config
	memo         nft.Memo
	inTables     []netip.Addr
	inLegacy     []netip.Addr
	legacyReadAt time.Time
}

// NewGuards returns a reader for the HostNS and Link of cfg.
func NewGuards(cfg Config) *Guards {
	if cfg.Clocks == nil {
		cfg.Clocks = &nft.Clocks{}
	}
	return &Guards{cfg: cfg}
}

// Addrs returns the guarded addresses. If the rules cannot be read, it returns those of the last call.
func (g *Guards) Addrs(ctx context.Context) []netip.Addr {
	if ns, err := netns.OpenOrCurrent(g.cfg.HostNS); err == nil {
		defer ns.Close()
		g.readTables(ns)
		g.readLegacy(ctx, ns)
	}
	return slices.Concat(g.inTables, g.inLegacy)
}

func (g *Guards) readTables(ns *netns.Handle) {
	untouched := false
	err := g.cfg.Clocks.With(ns, func(c *nft.Conn) (err error) {
		untouched, err = c.Untouched(&g.memo)
		return err
	})
	if err == nil && untouched {
		return
	}
	filtersBeforeNAT := func(c *nftables.Chain) bool {
		isEarly := c.Priority != nil && *c.Priority < *nftables.ChainPriorityNATDest
		return *c.Hooknum == *Prerouting && c.Type == nftables.ChainTypeFilter && isEarly
	}
	var addrs []netip.Addr
	err = eachBaseWhere(ns, filtersBeforeNAT, func(b base) error {
		rules, err := b.rules(b.chain.Name)
		var c firewall.Chain
		for _, r := range rules {
			c.Rules = append(c.Rules, b.readForLink(r, g.cfg.Link))
		}
		addrs = append(addrs, c.GuardedAddrs(g.cfg.Link)...)
		return err
	})
	if err != nil {
		g.memo = nft.Memo{} // the next call reads again
		return
	}
	g.inTables = addrs
}

// readForLink converts a rule as packets from the link meet it. Of a condition `iifname != { … }`, it keeps the link if
// that is in the set, or else any name. Docker's nftables backend has such sets.
func (b base) readForLink(r *nftables.Rule, link string) firewall.Rule {
	out := read(r.Exprs)
	for i, e := range r.Exprs {
		l, isLookup := e.(*expr.Lookup)
		if !isLookup || !l.Invert || i == 0 || load(r.Exprs[i-1]) != iifName {
			continue
		}
		names, _ := b.elements(l.SetName) // a set that has just been deleted leads to another reading
		for _, name := range names {
			if out.IIF != "!"+link {
				out.IIF = "!" + unix.ByteSliceToString(name.Key)
			}
		}
	}
	return out
}

func (g *Guards) readLegacy(ctx context.Context, ns *netns.Handle) {
	if time.Since(g.legacyReadAt) < legacyGuardsPause {
		return
	}
	g.legacyReadAt = time.Now()
	var addrs []netip.Addr
	for _, family := range []string{"ip", "ip6"} {
		if !slices.Contains(LegacyTables(ns, family == "ip6"), "raw") {
			continue
		}
		list, err := run(ctx, ns, family+"tables-legacy", "-w", "1", "-t", "raw", "-S", "PREROUTING")
		if err != nil {
			return
		}
		addrs = append(addrs, firewall.Listed(family, "PREROUTING", list).GuardedAddrs(g.cfg.Link)...)
	}
	g.inLegacy = addrs
}
