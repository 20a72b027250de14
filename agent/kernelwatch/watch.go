// Package kernelwatch reports changes of the kernel's network state, by any program, soon after they happen. It receives
// the kernel's events from the host, the fabric and all sandboxes, and reports the events of a burst as one Change.
package kernelwatch

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// gather is the time for which kernel events are collected before they are handled. Changes come in bursts, and one
	// pass then handles a whole burst.
	gather = 50 * time.Millisecond
	// watchAgain is the pause before a failed watcher is started again.
	watchAgain = 5 * time.Second
	// leastGap and mostGap limit the time between two reports. Within these limits, the time is costShare times the
	// duration of a pass over the kernel. So constant changes on a host use only a limited share of a core.
	leastGap  = 200 * time.Millisecond
	mostGap   = 3 * time.Second
	costShare = 20
)

// Source receives the kernel's events that may be about our objects. Kernel is the real one.
type Source interface {
	// Watch calls heard for each event until ctx ends, from any goroutine.
	Watch(ctx context.Context, heard func(Change)) error
	// Hears reports whether all events of the fabric and of sandboxes are received.
	Hears() bool
}

// Change lists the parts of the kernel state that may have changed.
type Change struct {
	At        time.Time          // time of the last event about our objects
	Node      bool               // anything in the fabric or on the host
	Tables    bool               // only our tables there
	Firewall  bool               // another program's table on the host, or the gate's copy of it
	Networks  map[model.VNI]bool // only the devices of these networks, and their objects
	Routes    bool               // with Networks: routes may have changed, too
	Links     bool               // an interface of the host, perhaps the underlay's
	Sandboxes map[string]bool    // these sandboxes or their ports, by name
	Lost      bool               // anything: events were lost
}

// add merges d into c.
func (c *Change) add(d Change) {
	if d.At.After(c.At) {
		c.At = d.At
	}
	c.Node, c.Links, c.Lost = c.Node || d.Node, c.Links || d.Links, c.Lost || d.Lost
	c.Tables, c.Routes, c.Firewall = c.Tables || d.Tables, c.Routes || d.Routes, c.Firewall || d.Firewall
	c.Networks, c.Sandboxes = union(c.Networks, d.Networks), union(c.Sandboxes, d.Sandboxes)
}

// union adds the keys of b to a, which may be nil.
func union[K comparable](a, b map[K]bool) map[K]bool {
	if a == nil {
		return maps.Clone(b)
	}
	maps.Copy(a, b)
	return a
}

func (c Change) none() bool {
	return !c.Node && !c.Tables && !c.Firewall && !c.Links && !c.Lost && len(c.Networks)+len(c.Sandboxes) == 0
}

// Follow calls handle soon after a change in the kernel, until ctx ends. cost returns the duration of a pass over the
// kernel, which determines the time between two calls.
func Follow(ctx context.Context, from Source, handle func(Change), cost func() time.Duration, log *slog.Logger) {
	var mu sync.Mutex
	var pending Change
	woken := make(chan struct{}, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	heard := func(c Change) {
		mu.Lock()
		pending.add(c)
		mu.Unlock()
		wake.Up(woken)
	}
	wg.Go(func() { watch(ctx, from, heard, log) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-woken:
		}
		if !wake.Sleep(ctx, gather) {
			return
		}
		mu.Lock()
		c := pending
		pending = Change{}
		mu.Unlock()
		if !c.none() {
			handle(c)
		}
		if !wake.Sleep(ctx, min(max(leastGap, costShare*cost()), mostGap)) {
			return
		}
	}
}

// watch receives events until ctx ends, and starts again after a failure.
func watch(ctx context.Context, from Source, heard func(Change), log *slog.Logger) {
	for told := false; ; {
		err := from.Watch(ctx, heard)
		if err == nil || ctx.Err() != nil {
			return
		}
		if !told {
			log.Warn("cannot receive kernel events: the state is checked every few seconds instead", "err", err)
		}
		told = true
		if !wake.Sleep(ctx, watchAgain) { // a kernel module may be loaded meanwhile
			return
		}
		heard(Change{At: time.Now(), Lost: true})
	}
}
