package manager

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/logclock"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
)

// These constants limit how far a watcher may be behind. A watcher that is further behind must read the whole state
// again.
const (
	retained     = 16384   // events
	retainedRoom = 4 << 20 // bytes
)

// replica is this manager's copy of the state. raftnode applies the log entries to it. Readers get the newest state
// without blocking.
type replica struct {
	now     atomic.Pointer[state.State]
	changes *ring[state.Event]
	clock   *lockedClock

	counters  counters
	evidence  *evidence
	simulator Simulator // may be nil
}

func newReplica() *replica {
	r := &replica{
		changes:  newRing[state.Event](retained, retainedRoom, 0),
		clock:    newLockedClock(),
		evidence: newEvidence(),
	}
	r.now.Store(state.New())
	return r
}

func (r *replica) view() *state.State { return r.now.Load() }

// changed returns a channel that is closed at the next change. Call it before view, so that no change is missed.
func (r *replica) changed() <-chan struct{} { return r.changes.next() }

// Apply applies committed entries and returns a []state.Result for each. An entry that cannot be decoded stops the
// manager. If it skipped the entry, its state would differ from that of the others.
func (r *replica) Apply(entries []raftnode.Entry) ([]any, error) {
	out := make([]any, len(entries))
	es := state.Begin(r.now.Load())
	var events []ringEntry[state.Event]
	upTo := uint64(0) // the last new revision
	var at time.Time  // of the last entry
	for i, e := range entries {
		b, err := state.DecodeBatch(e.Data)
		if err != nil {
			return nil, fmt.Errorf("%w: entry %d of the log: %w", raftnode.ErrUnreadable, e.Index, err)
		}
		results, changes, err := es.Apply(b, e.ID)
		if err != nil {
			return nil, fmt.Errorf("entry %d of the log cannot be applied: %w", e.Index, err)
		}
		out[i], at = results, b.At
		if r.simulator != nil {
			r.simulator.Applied(e.Index, b, results, changes)
		}
		events = slices.Grow(events, len(changes))
		for _, c := range changes {
			upTo = c.Revision
			r.counters.noteChange(c)
			if !c.Acknowledgement() && !c.Counting() {
				event := es.Event(c)
				r.evidence.noteChange(c, event.Outcome, r.counters.leading.Load())
				events = append(events, ringEntry[state.Event]{c.Revision, event})
			}
		}
	}
	r.publish(es.Commit(), at)
	for i := len(events) - 2; i >= 0; i-- {
		if next := events[i+1]; events[i].revision == next.revision {
			events[i].value.Remaining = next.value.Remaining + 1
		}
	}
	if upTo > 0 {
		r.evidence.keep(events)
		r.changes.append(upTo, events...)
	}
	return out, nil
}

// publish replaces the state and the time that belongs to it.
func (r *replica) publish(s *state.State, at time.Time) {
	r.clock.withLock(func(c *logclock.Clock, now logclock.Reading) {
		r.now.Store(s)
		c.Applied(at, now)
	})
}

// Check returns an error for a proposal that Apply could not decode.
func (r *replica) Check(data []byte) error {
	_, err := state.DecodeBatch(data)
	return err
}

// Hash returns the hash of the state, so that the managers can compare their states.
func (r *replica) Hash() uint64 { return r.now.Load().ComparedHash() }

// Snapshot is cheap: the state is immutable, so it can be written later.
func (r *replica) Snapshot() (io.WriterTo, error) { return r.now.Load().Snapshot(), nil }

func (r *replica) Restore(in io.Reader) error {
	s, err := state.Restore(in)
	if errors.Is(err, state.ErrNewer) {
		return fmt.Errorf("%w: %w", raftnode.ErrUnreadable, err)
	}
	if err != nil {
		return err
	}
	r.publish(s, s.LastChange())
	r.changes.reset(s.Revision())
	return nil
}
