package controlapi

import (
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
)

const (
	// keepFor is the time for which the state of a list is kept for its next page.
	keepFor = time.Minute
	// mostFinished limits the states whose lists have all reached their last page. A client may still repeat a page.
	// But without a limit, a client that polls during a rollout would keep a minute's versions of every task.
	mostFinished = 8
)

// keptStates has the states of lists with several pages. A state only costs the objects that have changed since.
type keptStates struct {
	mu         sync.Mutex
	byRevision map[uint64]*keptState
}

type keptState struct {
	v          *state.State
	unfinished int // lists that have not reached their last page
	drop       *time.Timer
}

func (k *keptStates) at(revision uint64) *state.State {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s := k.byRevision[revision]; s != nil {
		return s.v
	}
	return nil
}

// keep keeps a state for keepFor from now on.
func (k *keptStates) keep(v *state.State, firstPage bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	revision := v.Revision()
	s := &keptState{v: v}
	if old := k.byRevision[revision]; old != nil {
		old.drop.Stop()
		s.unfinished = old.unfinished
	}
	if firstPage || s.unfinished == 0 { // another manager may have sent the first page
		s.unfinished++
	}
	if k.byRevision == nil {
		k.byRevision = map[uint64]*keptState{}
	}
	s.drop = time.AfterFunc(keepFor, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.byRevision[revision] == s {
			delete(k.byRevision, revision)
		}
	})
	k.byRevision[revision] = s
}

// finish records that a list has reached its last page, and drops the oldest finished state if there are too many.
func (k *keptStates) finish(revision uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s := k.byRevision[revision]; s != nil && s.unfinished > 0 {
		s.unfinished--
	}
	var finished []uint64
	for r, s := range k.byRevision {
		if s.unfinished == 0 {
			finished = append(finished, r)
		}
	}
	if len(finished) > mostFinished {
		oldest := slices.Min(finished)
		k.byRevision[oldest].drop.Stop() // the timer refers to the state
		delete(k.byRevision, oldest)
	}
}
