package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// gatePrefix begins the names of the gate's tables.
const gatePrefix = nl.TablePrefix + "gate"

// Gate makes published ports obey the host's rules for incoming traffic, like the ports of the host's own programs. It
// keeps a copy of each table with such rules, which sees the packets to published ports before their destination is
// translated. See firewall.Unchecked, and ../DESIGN.md. A Gate is safe for concurrent use.
type Gate struct {
	cfg         Config
	fabricAddrs []netip.Addr
	status      atomic.Pointer[GateStatus] // nil before the first pass
	incoming    lastReading

	mu     sync.Mutex
	memo   nft.Memo
	tables []nft.TableID // as last applied
	// pollAt is the time of the next reading, if the rules can change without a kernel event. Otherwise it is zero.
	pollAt time.Time
}

// GateStatus is the result of a Gate's last pass.
type GateStatus struct {
	// Err says why the gate does not have the host's current rules.
	Err        error
	Unrepeated []firewall.Unrepeated

	changesSilently bool // the rules can change without a kernel event
}

// NewGate returns a Gate for the connections that the host forwards to fabricAddrs. With cfg.Off, it admits all.
func NewGate(cfg Config, fabricAddrs ...netip.Addr) *Gate {
	if cfg.Clocks == nil {
		cfg.Clocks = &nft.Clocks{}
	}
	return &Gate{cfg: cfg, fabricAddrs: fabricAddrs}
}

// Status returns the result of the last pass.
func (g *Gate) Status() GateStatus {
	if s := g.status.Load(); s != nil {
		return *s
	}
	return GateStatus{}
}

// Prepare runs a pass that waits for no poll, so that a port that opens next obeys all rules that the host has now.
// Published ports are closed until a pass has succeeded.
func (g *Gate) Prepare(ctx context.Context) {
	g.mu.Lock()
	if !g.pollAt.IsZero() {
		g.pollAt = time.Now()
	}
	g.mu.Unlock()
	_ = g.Ensure(ctx) // the next pass tries again, and reports the error
}

// A list of banned addresses can be long. So polling takes only a hundredth of a core, unless that would exceed maxPollGap.
const (
	pollShare  = 100
	maxPollGap = 50 * time.Second
)

// Ensure updates the copies of the host's rules, and records the changes in the context's plan. If it fails, the former
// copies stay.
func (g *Gate) Ensure(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	ns, err := netns.OpenOrCurrent(g.cfg.HostNS)
	if err != nil {
		return err
	}
	defer ns.Close()
	isDry := plan.From(ctx).IsDry()
	if !isDry && !g.isDue(ns) {
		return nil
	}
	began := time.Now()
	copied, err := g.copyRules(ns)
	took := time.Since(began)
	if err == nil {
		err = g.apply(ctx, ns, copied.tables)
	}
	if err != nil {
		err = fmt.Errorf("cannot apply the host's rules for incoming traffic to published ports: %w", err)
	}
	if !isDry {
		g.status.Store(&GateStatus{err, copied.unrepeated, copied.changesSilently})
		g.pollAt = time.Time{}
		if copied.changesSilently {
			g.pollAt = began.Add(min(pollShare*took, maxPollGap))
		}
	}
	return err
}

// isDue reports whether the host's rules or their copies may have changed since the last pass.
func (g *Gate) isDue(ns *netns.Handle) bool {
	if last := g.status.Load(); !g.isUntouched(ns, &g.memo) || last == nil || last.Err != nil {
		return true
	}
	if g.pollAt.IsZero() {
		return len(legacyInputTables(ns)) > 0 // its first use causes no event either
	}
	return !time.Now().Before(g.pollAt)
}

// isUntouched reports whether no other program has changed a table since the last call with the memo.
func (g *Gate) isUntouched(ns *netns.Handle, memo *nft.Memo) (untouched bool) {
	err := g.cfg.Clocks.With(ns, func(c *nft.Conn) (err error) {
		untouched, err = c.Untouched(memo)
		return err
	})
	return err == nil && untouched
}

// copyRules reads the host's rules. If they change meanwhile, it reads them again, but not for ever: that change also
// causes another pass.
func (g *Gate) copyRules(ns *netns.Handle) (out copiedRules, err error) {
	if g.cfg.Off {
		return copyTables(nil, nil)
	}
	conn, err := nft.Open(ns)
	if err != nil {
		return out, err
	}
	defer conn.Close()
	const attempts = 3
	for range attempts {
		before, beforeErr := conn.Generation()
		tables, tablesErr := readInputTables(ns, conn)
		out, err = copyTables(tables, []stage{openingStage(), g.establishedStage()})
		after, afterErr := conn.Generation()
		err = errors.Join(beforeErr, tablesErr, err, afterErr)
		if before == after {
			break
		}
	}
	return out, err
}

func (g *Gate) apply(ctx context.Context, ns *netns.Handle, tables []nft.RawTable) error {
	var ids []nft.TableID
	changed := false
	err := g.cfg.Clocks.With(ns, func(c *nft.Conn) (err error) {
		ids, changed, err = c.Swap(ctx, gatePrefix, tables)
		return err
	})
	p := plan.From(ctx)
	if !slices.Equal(ids, g.tables) {
		p.ExpectChanges() // a change of the host's rules is no drift
	}
	if err != nil || p.IsDry() {
		return err
	}
	g.tables = ids
	if changed && len(tables) > 1 {
		return g.forgetUnansweredFlows()
	}
	return nil
}

// forgetUnansweredFlows deletes the conntrack entries of UDP flows to published ports that have had no reply, such as a
// stream of log lines. The host's rules take each of their datagrams for new, but the gate sees only the first.
func (g *Gate) forgetUnansweredFlows() error {
	c, err := nl.Open(g.cfg.HostNS)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.DeleteFlows(func(f nl.Flow) bool {
		return f.Proto == unix.IPPROTO_UDP && !f.Replied && f.Translated() && slices.Contains(g.fabricAddrs, f.ReplySrc.Addr())
	})
	return err
}

// Remove deletes the gate's tables.
func (g *Gate) Remove(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.status.Store(nil)
	return nft.WithKept(g.cfg.HostNS, g.cfg.Clocks, func(c *nft.Conn) error {
		_, _, err := c.Swap(ctx, gatePrefix, nil)
		return err
	})
}
