package kernel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// Gate makes published ports obey the host's rules for incoming traffic, like the ports of the host's own programs. It
// keeps a copy of each table with such rules, which sees the packets to published ports before their destination is
// translated. See firewall.Unchecked, and ../DESIGN.md. A Gate is safe for concurrent use.
type Gate struct {
	cfg         Config
	fabricAddrs []netip.Addr
	status      atomic.Pointer[GateStatus] // nil before the first pass
	incoming    lastReading
	lacksUDP    atomic.Bool   // it is known that no UDP port is published
	listsDue    chan struct{} // wakes Run

	mu        sync.Mutex
	copies    *copies // nil before the first pass
	admission admission
}

// GateStatus is the result of a Gate's last pass.
type GateStatus struct {
	// Err says which ports are closed because the gate does not have the host's current rules, and why.
	Err        error
	Unrepeated []firewall.Unrepeated

	changesSilently bool // the rules can change without a kernel event
}

// NewGate returns a Gate for the connections that the host forwards to fabricAddrs. With cfg.Off, it admits all.
func NewGate(cfg Config, fabricAddrs ...netip.Addr) *Gate {
	if cfg.Clocks == nil {
		cfg.Clocks = &nft.Clocks{}
	}
	return &Gate{cfg: cfg, fabricAddrs: fabricAddrs, listsDue: make(chan struct{}, 1)}
}

// Status returns the result of the last pass.
func (g *Gate) Status() GateStatus {
	if s := g.status.Load(); s != nil {
		return *s
	}
	return GateStatus{}
}

// Prepare runs a pass before the published ports change, so that a new one obeys all rules that the host has now. If those
// cannot be copied, the gate keeps new ports closed. It returns an error only if it cannot even do that.
func (g *Gate) Prepare(ctx context.Context, ports []ingress.PortKey) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.admission.ports = ports
	g.lacksUDP.Store(!slices.ContainsFunc(ports, func(p ingress.PortKey) bool { return p.Protocol == model.UDP }))
	if g.copies != nil {
		g.copies.lastRead = reading{} // it waits for no poll
	}
	return g.pass(ctx)
}

// Ensure updates the copies of the host's rules, and records the changes in the context's plan. It leaves the elements of
// lists that are in use to Run.
func (g *Gate) Ensure(ctx context.Context) error {
	if plan.From(ctx).IsDry() {
		return g.compare(ctx)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.pass(ctx); err != nil {
		return err
	}
	return g.Status().Err
}

// pass updates the copies, and then the table that admits packets. It returns an error if that table may admit too many.
func (g *Gate) pass(ctx context.Context) (err error) {
	if g.copies == nil {
		g.copies, err = g.openCopies()
		if err != nil {
			g.status.Store(&GateStatus{Err: err})
			return err
		}
	}
	c := g.copies
	copyErr := c.update(ctx)
	wake.Up(g.listsDue)

	now := time.Now()
	g.admission = g.admission.after(copyErr, now)
	err = c.finish(ctx, g.admission.table(now))
	g.status.Store(&GateStatus{errors.Join(g.admission.explain(copyErr, now), err), c.rules.unrepeated, c.rules.changesSilently})
	if c.takeChanged() && (len(c.rules.tables) > 0 || copyErr != nil) {
		err = errors.Join(err, g.forgetUnansweredFlows())
	}
	return err
}

// compare adds the tables that differ from the host's current rules to a dry plan.
func (g *Gate) compare(ctx context.Context) error {
	c, err := g.openCopies()
	if err != nil {
		return err
	}
	defer c.editor.Close()
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Join(c.update(ctx), c.finish(ctx, g.admission.table(time.Now())))
}

func (g *Gate) openCopies() (*copies, error) {
	editor, err := nft.OpenEditor(g.cfg.HostNS, g.cfg.Clocks)
	if err != nil {
		return nil, fmt.Errorf("cannot follow the host's firewall: %w", err)
	}
	c := &copies{editor: editor, isOutdated: true, installed: map[nft.TableID]installed{}, lists: map[setID]*list{}}
	if !g.cfg.Off {
		c.stages = []stage{openingStage(), g.establishedStage()}
	}
	return c, nil
}

// listPoll is the interval for checking the lists that change without a kernel event.
const listPoll = time.Second

// Run updates the elements of the lists until ctx ends. So no pass, and no new port, waits for a long list.
func (g *Gate) Run(ctx context.Context) error {
	for {
		var poll <-chan time.Time
		if hasLists := g.updateLists(); hasLists {
			poll = time.After(pulse.In(listPoll))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-g.listsDue:
		case <-poll:
		}
	}
}

// updateLists updates each list, and reports whether there is any. The next pass finds their errors.
func (g *Gate) updateLists() (hasLists bool) {
	g.mu.Lock()
	c := g.copies
	var lists []*list
	if c != nil {
		lists = slices.Collect(maps.Values(c.lists))
	}
	g.mu.Unlock()

	anyChanged := false
	for _, l := range lists {
		changed, err := l.update(c.editor)
		anyChanged = anyChanged || changed
		if errors.Is(err, fs.ErrNotExist) { // an ipset is renamed or swapped without an event
			g.mu.Lock()
			c.isOutdated = true
			g.mu.Unlock()
		}
	}
	if anyChanged {
		_ = g.forgetUnansweredFlows() // a pass reports the same error
	}
	return len(lists) > 0
}

// forgetUnansweredFlows deletes the conntrack entries of UDP flows to published ports that have had no reply, such as a
// stream of log lines. The host's rules take each of their datagrams for new, but the gate sees only the first.
func (g *Gate) forgetUnansweredFlows() error {
	if g.lacksUDP.Load() {
		return nil
	}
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

// Close closes the Gate's sockets, and leaves its tables. Run must have returned.
func (g *Gate) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.copies != nil {
		g.copies.editor.Close()
	}
	g.copies = nil
}

// Remove deletes the gate's tables. Until the next pass, all ports are closed.
func (g *Gate) Remove(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.status.Store(nil)
	c, err := g.openCopies()
	if err != nil {
		return err
	}
	defer c.editor.Close()
	_, err = c.editor.Prune(ctx, firewall.GateTables, nil)
	return err
}

// isGateTable reports whether a table is one of the gate's.
func isGateTable(id nft.TableID) bool { return strings.HasPrefix(id.Name, firewall.GateTables) }
