// Package pathloop checks the data path from this node to the others. It measures the path MTU, finds the ways that
// lose packets, and probes the nodes about which gossip and the managers disagree.
package pathloop

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Gossip tells which nodes are alive, and spreads the alarm of a node whose own data path fails.
type Gossip interface {
	View() gossip.View
	SetAlarm(encrypted bool, size int)
	Alarms() map[gossip.Way]int
}

// Config connects a Loop to its node.
type Config struct {
	Prober       Prober
	Gossip       Gossip
	Assigned     func() model.AssignmentSet
	OwnMTU       func(device int) int // returns the MTU that the node reports, given that of its device
	Changed      func()               // View or Failures may have another result
	MTUChanged   func()
	ReportSwitch func(model.SwitchReport)
	Logger       *slog.Logger
}

// Loop runs the checks and keeps their results. It is safe for concurrent use.
type Loop struct {
	cfg      Config
	cutOff   cutOffNodes
	reach    reach
	pathMTU  atomic.Int64
	followed chan struct{} // wakes checkSwitches

	answering cutOffNodes // see absent
	silent    silentNodes // only for probeAbsentOnce
}

// New returns a loop without results.
func New(cfg Config) *Loop {
	return &Loop{cfg: cfg, cutOff: newCutOffNodes(), answering: newCutOffNodes(), followed: make(chan struct{}, 1)}
}

// Run checks the paths until ctx ends.
func (l *Loop) Run(ctx context.Context) error {
	var g errgroup.Group
	g.Go(func() error { return l.probePaths(ctx) })
	g.Go(func() error { return l.cutOff.repeat(ctx, l.probeDisputedOnce) })
	g.Go(func() error { return l.answering.repeat(ctx, l.probeAbsentOnce) })
	g.Go(func() error { return l.checkReach(ctx, false) })
	g.Go(func() error { return l.checkReach(ctx, true) })
	g.Go(func() error { return l.checkSwitches(ctx) })
	return g.Wait()
}

// MTU returns the size of the largest packet that reaches every other node, or 0 if it is unknown.
func (l *Loop) MTU() int { return int(l.pathMTU.Load()) }

// Lost returns the ways that lose packets.
func (l *Loop) Lost() iter.Seq[gossip.Way] { return maps.Keys(l.reach.losses()) }

// Failures returns the failures of gossip and of the data path that the node reports.
func (l *Loop) Failures() []model.PartFailure {
	return append(l.gossipFailure(), l.reachFailures()...)
}
