// Package floatloop runs the elections of all floating addresses on a node. It has a goroutine of its own, because
// heartbeats and probes must not wait for other work of the agent.
package floatloop

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/ingress/floating"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Config of a Loop. Its functions must not block, except for Ping and HasGrant.
type Config struct {
	Host floatingkernel.Host
	// File keeps the memory of the elections for the next daemon. A reboot must remove it.
	File string
	// Resync is the interval at which the kernel is read without an event.
	Resync time.Duration
	// Publish sets this node's gossip row, and Report its reports for the managers.
	Publish func(model.FloatingID, []byte)
	Report  func([]model.FloatingReport)
	// Ping waits for an answer from the gossip of a node.
	Ping func(model.NodeID, netip.AddrPort) error
	// Hook is the program that has routed addresses sent to this node, or empty.
	Hook string
	// HasGrant asks the managers whether the hook may run now.
	HasGrant func(ctx context.Context, id model.FloatingID, timeout time.Duration) bool
	// Drift is called with the changes of a repair.
	Drift  func(lines []string)
	Logger *slog.Logger
}

// World is the input from the rest of the agent. Its lists and maps are never modified.
type World struct {
	Self      model.NodeID
	Addresses []model.FloatingAddress
	Nodes     map[model.NodeID]model.Node
	Liveness  map[model.NodeID]gossip.Liveness
	Rows      gossip.FloatingRows
	Fitness   map[model.FloatingID]floating.Fitness // see Rate
	// See floating.Input.
	Stored, Manager, Ready bool
}

// sameStanding reports whether two worlds are known to give each address the same standing.
func (w *World) sameStanding(o *World) bool {
	return same(w.Nodes, o.Nodes) && same(w.Liveness, o.Liveness) && reflect.DeepEqual(w.Addresses, o.Addresses)
}

func same(a, b any) bool { return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer() }

// Status is the state of one address on this node.
type Status struct {
	Address              model.FloatingAddress
	Held                 bool
	Takeovers, Conflicts uint64
	Unfit                string // see floating.Output
}

// Loop keeps the floating addresses of a node.
type Loop struct {
	cfg  Config
	wake chan struct{}

	mu      sync.Mutex
	world   *World // nil before the first Follow
	closing bool
	kicked  bool
	status  []Status
	desired floatingkernel.Desired
	err     error // of the last pass over the kernel

	applying sync.Mutex // held during a pass over the kernel
}

// New returns a loop. It does nothing before Run and Follow.
func New(cfg Config) *Loop { return &Loop{cfg: cfg, wake: make(chan struct{}, 1)} }

// Follow replaces the input.
func (l *Loop) Follow(w World) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.world
	if was != nil && was.Stored == w.Stored {
		unchanged := was.Manager == w.Manager && was.Ready == w.Ready && same(was.Rows, w.Rows) && was.sameStanding(&w)
		if unchanged && maps.Equal(was.Fitness, w.Fitness) || len(was.Addresses)+len(w.Addresses) == 0 {
			return
		}
	}
	l.world = &w
	l.poke()
}

// Kick makes the loop read the kernel again.
func (l *Loop) Kick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.status) > 0 {
		l.kicked = true
		l.poke()
	}
}

// Close offers all addresses to other nodes, and takes none afterwards. Status shows when they are gone.
func (l *Loop) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closing = true
	l.poke()
}

func (l *Loop) poke() { wake.Up(l.wake) }

// Status returns the state of each address, and the error of the last pass over the kernel.
func (l *Loop) Status() ([]Status, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.status, l.err
}

// Run runs the elections until ctx ends. The kernel then keeps the addresses for their whole lifetime.
func (l *Loop) Run(ctx context.Context) error {
	r := &run{Loop: l, lan: l.cfg.Host.LAN(), addresses: map[model.FloatingID]*address{}, saved: load(l.cfg.File)}
	defer r.lan.Close()
	defer r.pings.pending.Wait()
	r.hooks = newHooks(l.cfg, l.Kick)
	defer r.hooks.running.Wait()
	r.remembered = maps.Clone(r.saved)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		var heard []floatingkernel.Heard
		select {
		case <-ctx.Done():
			r.renewAll(context.WithoutCancel(ctx))
			return nil
		case <-l.wake:
		case <-timer.C:
		case f := <-r.lan.Frames:
			heard = append(heard, f)
		}
		now := time.Now() // first, so that the step knows all frames up to its time
		if next := r.watchedStep(ctx, now, append(heard, r.lan.Take()...)); next.IsZero() {
			timer.Stop()
		} else {
			timer.Reset(time.Until(next))
		}
	}
}

// run is the state that only the goroutine of Run uses.
type run struct {
	*Loop
	lan       *floatingkernel.LAN
	seen      *World
	wasClosed bool
	addresses map[model.FloatingID]*address
	view      floatingkernel.View
	stepped   time.Time
	readAt    time.Time // the next regular reading of the kernel
	listenErr error
	pings     pings
	hooks     *hooks
	// saved is the content of the file, and remembered the part of an earlier daemon that no election has taken yet.
	saved, remembered map[model.FloatingID]floating.Memory
}

// election is a floating.Election or a floating.Routed.
type election interface {
	Step(time.Time, floating.Input, []floating.Frame) floating.Output
	Fail(now time.Time, why string)
	Memory() floating.Memory
}

// address is the election of one address, with its last input and output.
type address struct {
	election
	*floating.Counts
	routed   *floating.Routed // the election, if it is of that kind
	call     *call            // the current run of its hook, or nil
	in       floating.Input
	out      floating.Output
	unrouted floating.Faults
	// told is the output that was last passed on.
	told          floating.Output
	toldConflicts uint64
}

func (r *run) newAddress(spec model.FloatingAddress) *address {
	if spec.Spec.Routed {
		e := &floating.Routed{}
		return &address{election: e, Counts: &e.Counts, routed: e}
	}
	e := &floating.Election{}
	if m, ok := r.remembered[spec.ID]; ok {
		e = floating.Resume(m)
		delete(r.remembered, spec.ID)
	}
	return &address{election: e, Counts: &e.Counts}
}

// holds reports whether clients are sent to this node.
func (a *address) holds() bool { return a.out.Want.Hold && !a.out.Unrouted }

func (r *run) nextReading(now time.Time) time.Time { return now.Add(pulse.In(r.cfg.Resync)) }
