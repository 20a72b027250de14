package inventory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/filling"
	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
)

// Kind says how services mount a volume. If they differ, the higher value counts.
type Kind uint8

const (
	KindUnknown   Kind = iota // no task has mounted it since the ledger has had kinds
	KindNamed                 // it always counts as data
	KindAnonymous             // it is data unless it is pristine
	KindScratch               // it is anonymous, and never data
)

func kindOf(m model.Mount) Kind {
	switch {
	case !m.Anonymous():
		return KindNamed
	case m.Scratch():
		return KindScratch
	}
	return KindAnonymous
}

// isAnonymous goes by the name if the kind is unknown, so that a slot is freed although it has no task here.
func (e Entry) isAnonymous() bool {
	if e.Kind == KindUnknown {
		return e.Service != "" && volumename.Service(e.Name) == e.Service
	}
	return e.Kind >= KindAnonymous
}

// listBudget is the work that a step may spend on listing the pristine volumes in use, in units of
// filling.Verdict.Cost. BenchmarkIdleStep measures its time.
const listBudget = 1500

// examinationsAtOnce is the capacity of verdicts.slots.
const examinationsAtOnce = 4

// verdicts knows which anonymous volumes are pristine. The examinations run in the background, because a tree may be
// large and a disk may hang.
type verdicts struct {
	store   Store
	done    func() // is called when an examination ends that no step has waited for
	byName  map[string]*examination
	slots   chan struct{} // limits the examinations at one time, because each has its record in memory
	listing hang.Calls[[]string]
}

type examination struct {
	ended   chan struct{}
	verdict *filling.Verdict // set when it has ended; nil if the files are not on the node's disk
	stale   bool             // the volume may have changed since it began
}

func (x *examination) hasEnded() bool {
	select {
	case <-x.ended:
		return true
	default:
		return false
	}
}

func (x *examination) isPristine() bool {
	return x.hasEnded() && !x.stale && x.verdict != nil && x.verdict.Pristine
}

// pristine implements Disk.Pristine. It waits for an examination until ctx ends.
func (vs *verdicts) pristine(ctx context.Context, name string, again, inUse bool) bool {
	x := vs.byName[name]
	if x != nil && again {
		x.stale = true
	}
	switch {
	case x == nil:
	case !x.hasEnded(): // another one would only block another thread
		return false
	case x.stale:
	case x.verdict == nil:
		return false
	case x.verdict.RecordChanged():
	case !x.verdict.Pristine && inUse, !x.verdict.TopChanged(): // a task's data is not listed again
		return x.verdict.Pristine
	}
	x = &examination{ended: make(chan struct{})}
	vs.byName[name] = x
	go func() {
		_ = panics.Catch(func() { x.verdict = vs.examine(name) }).Report(nil, "examining volume "+name)
		close(x.ended)
		if ctx.Err() != nil {
			vs.done()
		}
	}()
	select {
	case <-x.ended:
	case <-ctx.Done():
	}
	return x.isPristine()
}

func (vs *verdicts) examine(name string) *filling.Verdict {
	vs.slots <- struct{}{}
	defer func() { <-vs.slots }()
	if o, err := vs.store.VolumeOptions(name); err != nil || o.Device != "" {
		return nil
	}
	return vs.store.VolumeFilling(name).Examine()
}

// listInUse looks for writes to the pristine volumes that have a writer, and marks their verdicts as stale. Each gets an
// equal share of the budget, and leaves to the larger ones what it does not need.
func (vs *verdicts) listInUse(uses map[string]Use) {
	due := map[string]*filling.Verdict{}
	for name, u := range uses {
		if x := vs.byName[name]; x != nil && u.Writer != "" && x.isPristine() {
			due[name] = x.verdict
		}
	}
	if len(due) == 0 {
		return
	}
	names := slices.SortedFunc(maps.Keys(due), func(a, b string) int { return cmp.Compare(due[a].Cost, due[b].Cost) })
	var own bool
	changed, answered := vs.listing.Do("", scanTime, func() (changed []string) {
		own = true
		left := listBudget
		for i, name := range names {
			share := max(left/(len(names)-i), 1)
			left -= min(share, due[name].Cost)
			if due[name].Changed(share) {
				changed = append(changed, name)
			}
		}
		return changed
	})
	if !answered || !own { // the examinations find out which disk hangs
		changed = names
	}
	for _, name := range changed {
		vs.byName[name].stale = true
	}
}

// prune forgets the volumes that the ledger no longer has.
func (vs *verdicts) prune(l *Ledger) {
	maps.DeleteFunc(vs.byName, func(name string, x *examination) bool {
		_, known := l.Volumes[name]
		return !known && x.hasEnded()
	})
}

// Recheck examines anonymous volumes again, and sends their reports before it returns. If the disk does not answer, they
// are reported as not pristine.
func (v *Inventory) Recheck(names []string) {
	request := func() {
		for _, name := range names {
			v.Change(name, func(u *Use) { u.Recheck = true })
		}
	}
	request()
	stepped := make(chan struct{})
	go func() {
		defer close(stepped)
		_ = panics.Catch(func() { v.step(context.Background()) }).Report(v.log, "examining volumes")
	}()
	select {
	case <-stepped:
	case <-time.After(recheckTimeout):
		v.withdrawPristine(names)
		request() // so that the step that follows reports them again
	}
}

// recheckTimeout allows for a step that has begun, and for the next one.
const recheckTimeout = 3 * scanTime

// publish sends reports. The caller has locked v.stepping.
func (v *Inventory) publish(reports []model.VolumeReport) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range reports {
		if r.Pristine && !r.Missing {
			v.pristine[r.Name] = r
		} else {
			delete(v.pristine, r.Name)
		}
	}
	v.send(reports)
}

// withdrawPristine reports volumes as not pristine, without waiting for a step.
func (v *Inventory) withdrawPristine(names []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, name := range names {
		if r, ok := v.pristine[name]; ok {
			r.Pristine = false
			v.send([]model.VolumeReport{r})
			delete(v.pristine, name)
		}
	}
}

// DropStaleDumps deletes the dumps of Redis in a pristine volume, if its slot has run on another node since they were
// saved. Call it before a task starts, and after its predecessors have ended.
func (v *Inventory) DropStaleDumps(ctx context.Context, name string) error {
	if !v.settledEntry(name).Superseded {
		return nil
	}
	if err := v.store.VolumeFilling(name).DropDumps(); err != nil {
		return fmt.Errorf("cannot delete an outdated dump: %w", err)
	}
	v.Change(name, func(u *Use) { u.Renewed = true })
	v.step(context.WithoutCancel(ctx)) // saves that, before the task can save a new dump
	return nil
}
