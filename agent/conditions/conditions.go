// Package conditions finds the faults of a host that make it the last choice for new tasks. A failed start only raises
// a suspicion. A probe confirms it and notices the repair, because such a node gets no task that could.
package conditions

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// runtimePause is the least time between two probes of the runtime.
	runtimePause = 10 * time.Second
	// stuckMemory is the time for which a stuck start counts if it names no path that could be probed.
	stuckMemory = 10 * time.Minute
	// mostStuck limits the paths that are probed.
	mostStuck = 16
)

// Dir is a directory that needs free space.
type Dir struct{ Path, Use string }

// Host has the probes of a Watch. Each must return after a limited time.
type Host interface {
	Dirs(ctx context.Context) []Dir
	// Usage returns zero if it is unknown.
	Usage(path string) diskspace.Usage
	CheckRuntime(ctx context.Context) error
	Answers(path string) bool
}

// Watch has the conditions of a host. The zero value has none.
type Watch struct {
	testing sync.Mutex // held during a probe of the runtime

	mu        sync.Mutex
	suspected bool                  // the runtime has failed since its last probe
	stuck     map[string]stuckStart // by path
	found     []model.PartFailure
	tested    runtimeTest     // the last
	short     map[string]bool // by path

	// Only Look uses these.
	runtimeErr error
	probed     time.Time
}

type stuckStart struct {
	why string
	at  time.Time
}

// Suspect takes a failure for which the node may be at fault.
func (w *Watch) Suspect(cause model.Cause, why string, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if cause.Code == model.CauseRuntime || blame.Unexplained(cause) {
		w.suspected = true
	}
	ofVolume := cause.Subject != "" && !filepath.IsAbs(cause.Subject) // its server may be a typo in one service
	if cause.Code == model.CauseStuck && !ofVolume && len(w.stuck) < mostStuck {
		if w.stuck == nil {
			w.stuck = map[string]stuckStart{}
		}
		w.stuck[cause.Subject] = stuckStart{why, now}
	}
}

// Found returns the conditions at the last Look.
func (w *Watch) Found() []model.PartFailure {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.found
}

// Look probes the host. Calls must not overlap.
func (w *Watch) Look(ctx context.Context, h Host, now time.Time) {
	found := []model.PartFailure{
		{Part: model.PartDisk, Why: w.disks(ctx, h)},
		{Part: model.PartRuntime, Why: w.runtime(ctx, h, now)},
		{Part: model.PartStarts, Why: w.starts(h, now)},
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.found = slices.DeleteFunc(found, func(f model.PartFailure) bool { return f.Why == "" })
}

// disks names no amounts, because each new text is a write to the managers' log.
func (w *Watch) disks(ctx context.Context, h Host) string {
	var reason limits.DiskReason
	for _, d := range h.Dirs(ctx) {
		usage := h.Usage(d.Path)
		if what := w.Shortage(d.Path, usage); what != "" {
			reason = reason.With(what+" for "+d.Use, d.Path, usage.Full())
		}
	}
	return string(reason)
}

// Shortage takes a measurement of a directory, and names what it is short of. Those who free space call it first, so
// that the next Look does not miss the shortage.
func (w *Watch) Shortage(path string, u diskspace.Usage) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.short == nil {
		w.short = map[string]bool{}
	}
	what := u.Shortage(w.short[path])
	w.short[path] = what != ""
	return what
}

func (w *Watch) starts(h Host, now time.Time) string {
	w.mu.Lock()
	stuck := maps.Clone(w.stuck)
	w.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(stuck)) {
		lasts := now.Sub(stuck[path].at) < stuckMemory
		if path != "" {
			lasts = !h.Answers(path)
		}
		if lasts {
			return "a start has hung: " + stuck[path].why
		}
		w.mu.Lock()
		delete(w.stuck, path)
		w.mu.Unlock()
	}
	return ""
}
