package hostpath

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// checkEvery is the interval at which the top directories of all sources are checked.
	checkEvery = 4 * time.Second
	// listingTime is the average time that each check may spend on listing the files of sources, which take turns.
	listingTime = 2 * time.Millisecond
	// pathTimeout limits the wait for a file system. It is below the time for which a manager waits.
	pathTimeout = 3 * time.Second
)

// Watcher reports the sources of bind mounts, and their changes.
type Watcher struct {
	records string // the directory of the node's records, or ""
	send    func(model.BindReport)
	wake    chan struct{}
	calls   hang.Calls[source]

	mu      sync.Mutex      // never held while a source is read
	paths   map[string]bool // set if a path needs a digest
	due     map[string]bool // the paths that a manager waits for
	entries map[string]*entry

	// Only Run uses these.
	turns      []string
	timeToList time.Duration
}

type entry struct {
	mu sync.Mutex // held until the report is sent, so that an older one cannot overtake it
	source
}

// NewWatcher returns a Watcher that passes each changed report to send.
func NewWatcher(records string, send func(model.BindReport)) *Watcher {
	return &Watcher{
		records: records, send: send, wake: make(chan struct{}, 1),
		paths: map[string]bool{}, due: map[string]bool{}, entries: map[string]*entry{},
	}
}

// Watch adds paths, which are examined soon, and drops the unused ones. With only, it drops all others. It does not wait.
func (w *Watcher) Watch(paths map[string]bool, unused []string, only bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if only {
		clear(w.paths)
	}
	for _, path := range unused {
		delete(w.paths, path)
	}
	for path, compared := range paths {
		w.paths[path] = compared
		w.due[path] = true
	}
	wake.Up(w.wake)
}

// Run examines the paths until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var tick <-chan time.Time // nil while there is nothing to check
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
			w.examineDue()
		case <-tick:
			tick = nil
			w.checkAll()
		}
		if len(w.watched()) > 0 && tick == nil {
			tick = time.After(pulse.In(checkEvery))
		}
	}
}

// watched returns the paths, and forgets what it knows about all others.
func (w *Watcher) watched() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.entries, func(path string, _ *entry) bool {
		_, isWatched := w.paths[path]
		return !isWatched
	})
	return slices.Collect(maps.Keys(w.paths))
}

// examineDue reports the due paths even if they have not changed, because the managers may have dropped their records.
func (w *Watcher) examineDue() {
	w.mu.Lock()
	due := w.due
	w.due = map[string]bool{}
	w.mu.Unlock()
	mounts := newMountTable()
	var wg sync.WaitGroup
	for path := range due {
		wg.Go(func() { w.examine(path, false, allFiles, mounts, alwaysSend) })
	}
	wg.Wait()
}

func (w *Watcher) checkAll() {
	paths, mounts := w.watched(), newMountTable()
	for _, path := range paths {
		w.examine(path, false, topOnly, mounts, sendIfChanged)
	}
	if len(w.turns) == 0 {
		w.turns = paths
	}
	w.timeToList = min(w.timeToList+listingTime, listingTime)
	for ; len(w.turns) > 0 && w.timeToList > 0; w.turns = w.turns[1:] {
		began := time.Now()
		w.examine(w.turns[0], false, allFiles, mounts, sendIfChanged)
		w.timeToList -= min(time.Since(began), 8*listingTime) // a slow disk takes time, but no processor
	}
}

// These are the values of the argument always.
const (
	alwaysSend    = true
	sendIfChanged = false
)

// examine brings the knowledge about a path up to date. It has a digest if the path is watched so, or with compare.
func (w *Watcher) examine(path string, compare bool, d depth, mounts mountTable, always bool) model.BindReport {
	w.mu.Lock()
	compared := w.paths[path] || compare
	e := w.entries[path]
	if e == nil {
		e = &entry{}
		w.entries[path] = e
	}
	w.mu.Unlock()

	e.mu.Lock()
	defer e.mu.Unlock()
	was := e.source
	next, answered := w.calls.Do(path, pathTimeout, func() source {
		return was.examine(path, compared, d, w.records, mounts, time.Now())
	})
	if !answered { // a share that hangs is still a share
		next = source{report: model.BindReport{Path: path, Remote: was.report.Remote, Chosen: was.report.Chosen}}
	}
	e.source = next
	if always || next.report != was.report {
		w.send(next.report)
	}
	return next.report
}

// Refresh examines paths closely, and returns their reports in the order of their names. Changes have been sent by
// then. The value of a path says whether it needs a digest.
func (w *Watcher) Refresh(paths map[string]bool) []model.BindReport {
	reports, mounts := make([]model.BindReport, len(paths)), newMountTable()
	var wg sync.WaitGroup
	for i, path := range slices.Sorted(maps.Keys(paths)) {
		wg.Go(func() { reports[i] = w.examine(path, paths[path], withoutRest, mounts, sendIfChanged) })
	}
	wg.Wait()
	return reports
}
