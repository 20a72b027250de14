package state

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Meta holds the time and the actor of a command, and the id of its log entry.
type Meta struct {
	At     time.Time
	Actor  string
	Origin Origin
	ID     [16]byte
}

// tx is a transaction: a State that is being modified, with the changes so far. Commands check everything before they
// write, so no rollback is needed.
type tx struct {
	s *State
	m Meta
	// isDraft skips the hash and the changes, because planners do not need them.
	isDraft         bool
	limit           draftLimit
	plan            *PlanBasis // set during an entry of a plan
	commandChanged  bool       // the current command has changed something
	result          Result
	changes         []Change
	expectedChanges int // the likely number of changes
	touched         map[Ref]touchedObject
	oldEntries      []indexEntry // this and newEntries are buffers of reindex
	newEntries      []indexEntry
}

// touchedObject is an object that a tx has stored or removed.
type touchedObject struct {
	last   Object // its latest version, which becomes the Before of its next change without a copy
	addSum func() // adds its new digest to the hash
}

func newTx(s *State, m Meta) *tx {
	return &tx{s: s.copy(), m: m, touched: map[Ref]touchedObject{}}
}

// do applies one command.
func (x *tx) do(c Command) Result {
	x.commandChanged, x.result = false, Result{}
	r := &x.result
	switch {
	case c == nil:
		r.Err = reject(InvalidArgument, "an empty command")
	case x.s.cluster == nil && !isCreateCluster(c):
		r.Err = reject(FailedPrecondition, "there is no cluster yet: run swarmnet cluster init")
	case x.s.isRevoked(x.m.Origin):
		r.Err = reject(FailedPrecondition, "the caller's certificate was revoked")
	case x.limit.full:
		r.Err = errDraftFull
	case x.limit.exceedsTaskLimit(x.s, c):
		r.Err = errTaskLimit
	default:
		r.Err = c.apply(x)
	}
	if x.commandChanged {
		x.limit.countCommand(c)
	}
	r.Revision, r.Changed = x.s.revision, x.commandChanged
	return *r
}

func isCreateCluster(c Command) bool {
	_, ok := c.(CreateCluster)
	return ok
}

// commit updates the hash and returns the State. The tx must not modify that State afterwards.
func (x *tx) commit() *State {
	for _, w := range x.touched {
		w.addSum() // the hash is a sum, so the order does not matter
	}
	x.s.share()
	return x.s
}

// beginWrite raises the revision before the first change of each command.
func (x *tx) beginWrite() {
	if !x.commandChanged {
		x.commandChanged = true
		x.s.revision++
	}
}

func (x *tx) stampMeta(m *model.Meta, old *model.Meta) {
	m.Updated, m.UpdatedAt = x.s.revision, x.m.At
	if old == nil {
		m.Created, m.CreatedAt = m.Updated, m.UpdatedAt
	} else {
		m.Created, m.CreatedAt = old.Created, old.CreatedAt
	}
}

func (x *tx) recordChange(before, after Object) {
	if x.changes == nil {
		x.changes = make([]Change, 0, x.expectedChanges)
	}
	x.changes = append(x.changes, Change{
		Revision: x.s.revision, At: x.m.At, Actor: x.m.Actor, Origin: x.m.Origin, Before: before, After: after,
	})
}

type indexEntry struct {
	index      int
	key, value string
}

// entrySet has the index entries of one object. Most objects have so few that a search is faster than a map, but a
// service or task has one for each port of a range.
type entrySet struct {
	few  []indexEntry
	many map[indexEntry]bool
}

func newEntrySet(entries []indexEntry) entrySet {
	const mostSearched = 32
	if len(entries) <= mostSearched {
		return entrySet{few: entries}
	}
	many := make(map[indexEntry]bool, len(entries))
	for _, e := range entries {
		many[e] = true
	}
	return entrySet{many: many}
}

func (s entrySet) has(e indexEntry) bool { return s.many[e] || slices.Contains(s.few, e) }

// reindex replaces the index entries that before emits with those that after emits. It marks addresses as held or freed
// when their entries in byHolder come or go. It leaves entries alone that both sides contain, so that an address that
// stays held is not freed meanwhile.
func (x *tx) reindex(before, after func(emitFunc)) {
	old, next := x.oldEntries[:0], x.newEntries[:0]
	before(func(i int, k, v string) { old = append(old, indexEntry{i, k, v}) })
	after(func(i int, k, v string) { next = append(next, indexEntry{i, k, v}) })
	oldSet, nextSet := newEntrySet(old), newEntrySet(next)
	for _, e := range old {
		if !nextSet.has(e) && x.s.index[e.index].has(e.key) {
			x.s.index[e.index].delete(e.key)
			if e.index == byHolder {
				x.addHeldCount(e.key, -1)
				x.markFreed(e.key)
			}
		}
	}
	for _, e := range next {
		if oldSet.has(e) {
			continue
		}
		if e.index == byHolder && !x.s.index[byHolder].has(e.key) {
			x.addHeldCount(e.key, 1)
		}
		x.s.index[e.index].set(e.key, e.value)
		if e.index == byHolder {
			x.markHeld(e.key)
		}
	}
	x.oldEntries, x.newEntries = old, next
}
