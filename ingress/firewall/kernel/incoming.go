package kernel

import (
	"context"
	"sync"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// lastReading has the chains at the hook Input. The kernel needs a third of a second to list 10,000 rules.
type lastReading struct {
	mu     sync.Mutex
	memo   nft.Memo
	chains []firewall.Chain
	err    error
}

// isUntouched reports whether no other program has changed a table since the last call with the memo.
func (g *Gate) isUntouched(ns *netns.Handle, memo *nft.Memo) (untouched bool) {
	err := g.cfg.Clocks.With(ns, func(c *nft.Conn) (err error) {
		untouched, err = c.Untouched(memo)
		return err
	})
	return err == nil && untouched
}

// Incoming is AllChains for the hook Input, but reads them again only if they may have changed. Callers share the result.
func (g *Gate) Incoming(ctx context.Context) ([]firewall.Chain, error) {
	ns, err := netns.OpenOrCurrent(g.cfg.HostNS)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	last := &g.incoming
	last.mu.Lock()
	defer last.mu.Unlock()
	changesSilently := g.Status().changesSilently || len(legacyInputTables(ns)) > 0
	if !g.isUntouched(ns, &last.memo) || changesSilently || last.err != nil {
		last.chains, last.err = AllChains(ctx, ns, Input)
	}
	return last.chains, last.err
}
