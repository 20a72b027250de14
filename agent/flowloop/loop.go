// Package flowloop keeps the counters of connections in a node's sandboxes, and reads them into a history: regularly,
// for each question, and before they or the names of their addresses go.
package flowloop

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/doctor/flows"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	tallykernel "github.com/swarmnet/swarmnet/overlay/tally/kernel"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// restPerSandbox is the time for which a reading answers further questions. So clients that poll cost a node with
	// many sandboxes no more than one with few.
	restPerSandbox = 10 * time.Millisecond
	// host stands for the host's namespace among the sandboxes.
	host model.TaskID = ""
)

// Config of a Loop.
type Config struct {
	// Off is the reason why the node does not count, or nil.
	Off error
	// File keeps the history for the next daemon. A reboot must remove it, as it does the counters.
	File      string
	Sandboxes interface {
		List() ([]string, error)
		Path(name string) string
	}
	// AllowTo returns the egress policy that a sandbox has. Keep must be called before that changes. It may be nil.
	AllowTo func(sandbox string) []string
	Clocks  *nft.Clocks
	Logger  *slog.Logger
}

// Loop is safe for concurrent use.
type Loop struct {
	cfg    Config
	reused chan struct{}
	tables sync.Map // a *table for each sandbox's name

	round     sync.Mutex // held while all sandboxes are read
	restUntil time.Time

	// reading is held from a reading of the kernel until history has it. An older value would pass for a new counter.
	reading sync.Mutex

	mu       sync.Mutex
	set      model.AssignmentSet
	names    *flows.Names
	history  *flows.History
	totals   flows.Totals
	outcomes flows.Totals
	unread   error // of the last round
	unsaved  bool

	lookupsMu sync.Mutex // comes after mu, which is held too long for the resolver
	lookups   flows.Lookups
}

// New returns a loop that continues the history of the last daemon.
func New(cfg Config) *Loop {
	l := &Loop{cfg: cfg, reused: make(chan struct{}, 1), totals: flows.Totals{}}
	l.outcomes = flows.Totals{}
	l.lookups = flows.Lookups{}
	l.load()
	return l
}

// Counts reports whether the node counts. A nil Loop does not.
func (l *Loop) Counts() bool { return l != nil && l.cfg.Off == nil }

// Follow takes the names from the next assignments.
func (l *Loop) Follow(to *changes.Step) {
	if !l.Counts() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsaved = l.unsaved || l.set.Revision != to.Set.Revision || l.set.TablesRevision != to.Set.TablesRevision
	l.set = to.Set
	if l.names.Step(to, time.Now()) {
		wake.Up(l.reused)
	}
}

// Run reads and saves the counters until ctx ends.
func (l *Loop) Run(ctx context.Context) error {
	if !l.Counts() {
		return nil
	}
	defer l.save()
	timer := time.NewTimer(pulse.In(flows.ReadEvery))
	defer timer.Stop()
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.reused:
			again = l.refresh()
		case <-again:
			again = l.refresh()
		case now := <-timer.C:
			timer.Reset(pulse.In(flows.ReadEvery))
			l.tidy(now)
			l.settle(ctx)
		}
	}
}

// tidy reads all counters, drops what is too old, and saves the rest.
func (l *Loop) tidy(now time.Time) {
	l.round.Lock()
	l.readAll(now.Add(-flows.IdleAfter))
	l.round.Unlock()
	l.mu.Lock()
	l.history.Expire(now)
	l.names.Expire(now)
	l.totals.Expire(now)
	l.outcomes.Expire(now)
	unsaved := l.unsaved
	l.mu.Unlock()
	if unsaved {
		l.save()
	}
}

// refresh reads all counters. If it is too early for that, it returns a channel that tells when to try again.
func (l *Loop) refresh() <-chan time.Time {
	l.round.Lock()
	defer l.round.Unlock()
	if rest := time.Until(l.restUntil); rest > 0 {
		return time.After(rest)
	}
	l.readAll(time.Time{})
	return nil
}

// settle waits for the outcome of the SYNs that had none at the last reading. Usually there are no such SYNs.
func (l *Loop) settle(ctx context.Context) {
	var unsettled []model.TaskID
	locked(&l.mu, func() { unsettled = l.history.Unsettled() })
	if len(unsettled) == 0 || !wake.Sleep(ctx, flows.AnswerTime) {
		return
	}
	for _, id := range unsettled {
		l.Keep(string(id))
	}
}

func (l *Loop) readAll(idle time.Time) {
	const few = 10 // of so many sandboxes, every answer is fresh
	names, failed := l.cfg.Sandboxes.List()
	for _, name := range append(names, string(host)) {
		if err := l.read(model.TaskID(name), idle); err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = err
		}
	}
	l.restUntil = time.Now().Add(time.Duration(len(names)-few) * restPerSandbox)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unread = failed
}

// read adds the counters of a sandbox to the history.
func (l *Loop) read(id model.TaskID, idle time.Time) error {
	return panics.Contain(l.cfg.Logger, "counting flows", func() error { return l.readCounters(id, idle) })
}

func (l *Loop) readCounters(id model.TaskID, idle time.Time) error {
	l.reading.Lock()
	defer l.reading.Unlock()
	path := ""
	if id != host {
		path = l.cfg.Sandboxes.Path(string(id))
	}
	counters, deleted, err := tallykernel.Read(l.cfg.Clocks, path, idle)
	var allowTo []string
	if l.cfg.AllowTo != nil {
		allowTo = l.cfg.AllowTo(string(id))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	flows.ApplyEgress(counters, allowTo, l.names)
	now := time.Now()
	locked(&l.lookupsMu, func() { counters = append(counters, l.lookups.Take(id, now)...) })
	l.history.Read(id, counters, l.names, now, func(k flows.Key, n uint64) {
		if k.Outcome != "" || k.Verdict == flows.Unresolved {
			l.outcomes.Add(k, n, now)
		} else {
			l.totals.Add(k, n, now)
		}
	})
	for _, counter := range deleted {
		l.history.Deleted(id, counter)
	}
	l.unsaved = l.unsaved || len(counters) > 0
	return err
}

// Answer answers the question of a manager.
func (l *Loop) Answer(ctx context.Context, q *pb.FlowsQuestion) (*pb.FlowsAnswer, error) {
	query, err := flows.Parse(q.GetRequest())
	if err != nil {
		return nil, err
	}
	if l.cfg.Off != nil {
		return &pb.FlowsAnswer{Report: &pb.FlowReport{Gaps: []string{"nothing is counted: " + l.cfg.Off.Error()}}}, nil
	}
	query.Outcomes, query.Subnets = q.GetOutcomes(), flows.ParseSubnets(q.GetSubnets())
	l.refresh()
	if q.GetCursor() == 0 { // otherwise the next question follows in a moment
		l.settle(ctx)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.history.Report(query, q.GetCursor(), time.Now())
	r.Gaps = append(r.Gaps, l.gaps()...)
	return &pb.FlowsAnswer{Report: r, Cursor: l.history.Cursor}, nil
}

// gaps returns one line for each reason why sandboxes are not counted.
func (l *Loop) gaps() (out []string) {
	names := map[string][]string{}
	for id, t := range l.set.Tasks {
		why := l.failure(string(id))
		if model.OnHost(t.Networks) && t.Wanted() {
			why = "on the network host"
		}
		if why != "" {
			names[why] = append(names[why], l.names.Of(id).Name)
		}
	}
	for why, list := range names {
		who := slices.Min(list)
		if len(list) > 1 {
			who += fmt.Sprintf(" and %d more", len(list)-1)
		}
		out = append(out, fmt.Sprintf("not counted: %s (%s)", who, why))
	}
	if l.unread != nil {
		out = append(out, l.unread.Error())
	}
	return out
}

// Collect adds the metrics.
func (l *Loop) Collect(s *metrics.Scrape) {
	if !l.Counts() {
		return
	}
	l.refresh()
	l.mu.Lock()
	defer l.mu.Unlock()
	order := func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }
	for _, labels := range slices.SortedFunc(maps.Keys(l.totals), order) {
		s.Add(metrics.FlowConnections, float64(l.totals[labels].N), labels[:]...)
	}
	for _, labels := range slices.SortedFunc(maps.Keys(l.outcomes), order) {
		s.Add(metrics.FlowOutcomes, float64(l.outcomes[labels].N), labels[:]...)
	}
}
