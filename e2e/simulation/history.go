package simulation

import (
	"maps"
	"reflect"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// history is what the managers have committed, as far as one of them has applied it.
type history struct {
	newest    *state.State
	changedAt time.Duration
	lastIndex uint64
	reached   map[uint64]uint64 // the highest revision of each epoch; two restores of one backup use the same ones
	rollbacks map[model.ServiceID][]rollback
	counts    Counts
}

// entry is an entry of the log, with what it has done.
type entry struct {
	index uint64
	state.Batch
	results []state.Result
	changes []state.Change
}

// Counts says what has happened in runs.
type Counts struct {
	Commands       map[string]int // those that have changed the state, by their type
	Plans, Refused int            // the entries with plans
	MostRefused    int            // in a row
	refusedInARow  int
}

// Add adds the counts of another run.
func (c *Counts) Add(other Counts) {
	c.Commands = maps.Collect(maps.All(c.Commands))
	for name, n := range other.Commands {
		c.Commands[name] += n
	}
	c.Plans += other.Plans
	c.Refused += other.Refused
	c.MostRefused = max(c.MostRefused, other.MostRefused)
}

// truth returns the newest committed state.
func (h *history) truth() *state.State { return h.newest }

func epochOf(s *state.State) uint64 {
	c, _ := s.Cluster()
	return c.Epoch
}

// record judges an entry when the first manager has applied it. view is that manager's state, which may be newer.
func (w *World) record(view *state.State, e entry) {
	w.reached[epochOf(view)] = max(w.reached[epochOf(view)], view.Revision())
	if epochOf(view) < epochOf(w.truth()) || e.index <= w.lastIndex {
		return
	}
	w.lastIndex = e.index
	for i, c := range e.Commands {
		if e.results[i].Changed {
			w.counts.Commands[reflect.TypeOf(c).Name()]++
		}
		w.detail("%s: %T%+v changed=%t %v", e.Actor, c, c, e.results[i].Changed, e.results[i].Err)
	}
	w.checkEntry(e)
	w.figures.committed(w.now, e.changes)
	if view.Revision() > w.truth().Revision() {
		w.setTruth(view)
	}
}

func (w *World) setTruth(s *state.State) {
	w.newest, w.changedAt = s, w.now
	w.reached[epochOf(s)] = max(w.reached[epochOf(s)], s.Revision())
	w.noteProtections(s)
	w.ports.follow(s)
}
