package kernelwatch

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
)

// namespaceLook is the interval at which the fabric's namespace is checked, because there is no event if its file is
// unmounted.
const namespaceLook = 2 * time.Second

// Kernel is the real Source. It receives events of rtnetlink and nftables from the namespaces of the host and of the
// fabric. The fabric has the other ends of all sandboxes' interfaces, so it also receives their events.
type Kernel struct {
	Fabric    string // path of its namespace
	Crypt     string // path of the namespace of its tunnel
	Sandboxes *sandbox.Sandboxes
	Logger    *slog.Logger
	// Writer knows the entries that this daemon has just added to the fabric, whose events are no change. It may
	// be nil.
	Writer interface{ Wrote(nl.Neigh) bool }

	hears atomic.Bool
}

// Hears implements Source.
func (w *Kernel) Hears() bool { return w.hears.Load() }

// Watch implements Source.
func (w *Kernel) Watch(ctx context.Context, heard func(Change)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	host := func(e nl.Event) {
		switch {
		case e.ForeignTable, e.Table && strings.HasPrefix(e.Name, firewall.GateTables):
			heard(Change{Firewall: true})
		case !e.Renumbered:
			heard(Change{At: time.Now(), Node: !e.Table, Tables: e.Table, Links: e.Link, Lost: e.Lost})
		}
	}
	links, err := nl.ListenLinks("", nl.Listen{})
	if err != nil {
		return err
	}
	tables, err := nl.ListenTables("", nl.Listen{ForeignTables: true})
	if err != nil {
		links.Close()
		return err
	}
	w.follow(ctx, &wg, links, host)
	w.follow(ctx, &wg, tables, host)
	return w.watchFabric(ctx, heard)
}

// follow calls fn for each event until ctx ends or there is an error.
func (w *Kernel) follow(ctx context.Context, wg *sync.WaitGroup, e *nl.Events, fn func(nl.Event)) {
	stop := context.AfterFunc(ctx, func() { e.Close() })
	wg.Go(func() {
		defer e.Close()
		defer stop()
		for {
			if err := e.Next(fn); err != nil {
				if ctx.Err() == nil && !errors.Is(err, os.ErrClosed) {
					w.Logger.Warn("cannot receive kernel events any more", "err", err)
				}
				return
			}
		}
	})
}

// watchFabric listens in the fabric's namespace as soon as it exists, and starts again if it has been replaced.
func (w *Kernel) watchFabric(ctx context.Context, heard func(Change)) error {
	look := time.NewTimer(pulse.In(namespaceLook))
	defer look.Stop()
	var is fs.FileInfo
	end := func() {}
	defer func() { end() }()
	for {
		now, err := os.Stat(w.Fabric)
		switch {
		case err == nil && is != nil && os.SameFile(is, now):
		case err != nil && is == nil:
		default: // the namespace was created, deleted or replaced
			heard(Change{At: time.Now(), Node: true, Lost: is != nil})
			end()
			is, end = nil, func() {}
			w.hears.Store(false)
			if err != nil {
				break
			}
			is = now
			if end, err = w.listenInFabric(ctx, heard); err != nil {
				w.Logger.Warn("cannot receive kernel events of the fabric: its state is checked every few seconds instead", "err", err)
			}
			w.hears.Store(err == nil)
			heard(Change{At: time.Now(), Lost: true}) // anything may have changed since the last check
		}
		select {
		case <-ctx.Done():
			return nil
		case <-look.C:
			look.Reset(pulse.In(namespaceLook))
		}
	}
}

func (w *Kernel) listenInFabric(ctx context.Context, heard func(Change)) (stop func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	stop = func() { cancel(); wg.Wait() }
	where := &numbers{fabric: w.Fabric, crypt: w.Crypt, boxes: w.Sandboxes, by: map[int]string{}}
	links := &devices{fabric: w.Fabric, by: map[int]device{}}
	fn := func(e nl.Event) {
		c := Change{At: time.Now(), Lost: e.Lost}
		switch {
		case e.Lost:
			where.forgetAll()
			links.forgetAll()
		case e.Renumbered:
			if e.NSID == nl.Here {
				where.forget(e.Number)
			}
			return
		case e.NSID == nl.Here && w.Writer != nil && w.Writer.Wrote(e.Added):
			return
		case e.NSID == nl.Here:
			links.classify(e, &c)
		default:
			name, known := where.name(e.NSID)
			if !known {
				return // the host, which has its own listener, or a namespace that is not a sandbox
			}
			c.Node = name == w.Crypt
			if !c.Node {
				c.Sandboxes = map[string]bool{name: true}
			}
		}
		heard(c)
	}
	events, err := nl.ListenLinks(w.Fabric, nl.Listen{Peers: true, Neighbours: true})
	if err != nil {
		return stop, err
	}
	tables, err := nl.ListenTables(w.Fabric, nl.Listen{Peers: true})
	if err != nil {
		events.Close()
		return stop, err
	}
	w.follow(ctx, &wg, events, fn)
	w.follow(ctx, &wg, tables, fn)
	return stop, nil
}

// numbers maps the fabric's numbers of namespaces to sandboxes. The tunnel's namespace has its path as its name.
type numbers struct {
	crypt  string
	fabric string
	boxes  *sandbox.Sandboxes

	mu sync.Mutex
	by map[int]string // an empty name means that it is not a sandbox
}

// forget forgets a number, and those that were not found.
func (n *numbers) forget(id int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.by, func(k int, name string) bool { return k == id || name == "" })
}

func (n *numbers) forgetAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.by)
}

func (n *numbers) name(id int) (string, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.by[id]; !known {
		n.by[id] = "" // if it is not found, do not search for it again
		n.search(id)
	}
	return n.by[id], n.by[id] != "" && n.by[id] != hostName
}

// hostName stands for the host's namespace. No sandbox can have this name.
const hostName = "/"

// search asks for the numbers of namespaces until it has found one. It begins with the sandboxes that have none yet.
// The others may have a new namespace.
func (n *numbers) search(wanted int) {
	c, err := nl.Open(n.fabric)
	if err != nil {
		return
	}
	defer c.Close()
	if id, ok := c.NSID(n.crypt); ok {
		n.by[id] = n.crypt
	}
	if host, err := netns.Current(); err == nil {
		if id, ok := c.NSID(host.Path()); ok {
			n.by[id] = hostName
		}
		host.Close()
	}
	names, _ := n.boxes.List()
	numbered := make(map[string]bool, len(n.by))
	for _, name := range n.by {
		numbered[name] = true
	}
	for _, again := range []bool{false, true} {
		for _, name := range names {
			if n.by[wanted] != "" {
				return
			}
			if numbered[name] != again {
				continue
			}
			if id, ok := c.NSID(n.boxes.Path(name)); ok {
				n.by[id] = name
			}
		}
	}
}
