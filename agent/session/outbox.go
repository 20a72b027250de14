package session

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Update is one status report.
type Update struct {
	Task   model.TaskID
	Status model.TaskStatus
	// Again means that the task may run again after it has ended, as sandboxes outside services do.
	Again bool
}

// Outbox keeps status reports until the managers have committed them. It keeps only the last report of each task,
// because the state of a task only increases, except for sandboxes outside services.
type Outbox struct {
	pending map[model.TaskID]report
	sent    uint64 // number of batches sent on this stream
}

type report struct {
	status model.TaskStatus
	batch  uint64 // the batch that contained it; 0: not sent on this stream yet
}

// Put adds a report. It drops a report with a lower state than an earlier one, unless u.Again is set.
func (o *Outbox) Put(u Update) {
	if o.pending == nil {
		o.pending = map[model.TaskID]report{}
	}
	if was, ok := o.pending[u.Task]; ok && !u.Again && was.status.State > u.Status.State {
		return
	}
	o.pending[u.Task] = report{status: u.Status}
}

// Forget drops the reports of tasks that gone accepts, because the managers no longer need them.
func (o *Outbox) Forget(gone func(model.TaskID) bool) {
	maps.DeleteFunc(o.pending, func(id model.TaskID, _ report) bool { return gone(id) })
}

// Next returns the reports that have not been sent on this stream yet, ordered by task id, and marks them as sent. It
// returns nil if there are none.
func (o *Outbox) Next() []Update {
	var out []Update
	for _, id := range slices.Sorted(maps.Keys(o.pending)) {
		r := o.pending[id]
		if r.batch != 0 {
			continue
		}
		r.batch = o.sent + 1
		o.pending[id] = r
		out = append(out, Update{Task: id, Status: r.status})
	}
	if out != nil {
		o.sent++
	}
	return out
}

// Committed drops the reports in the first n batches of this stream. Newer reports of the same tasks stay.
func (o *Outbox) Committed(n uint64) {
	maps.DeleteFunc(o.pending, func(_ model.TaskID, r report) bool { return r.batch != 0 && r.batch <= n })
}

// NewStream marks all remaining reports as not sent, because a new stream has begun.
func (o *Outbox) NewStream() {
	o.sent = 0
	for id, r := range o.pending {
		r.batch = 0
		o.pending[id] = r
	}
}

// Len returns the number of reports that are not committed.
func (o *Outbox) Len() int { return len(o.pending) }
