package agent

import (
	"maps"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/model"
)

// refusedWriteAge is the time for which a refused write is reported. It covers the pause between weekly backups, and
// lets the note about a tool that has only probed its rights disappear.
const refusedWriteAge = 8 * 24 * time.Hour

// refusedWrites has the last write of each task that a read-only bind of Docker's socket has refused.
type refusedWrites struct {
	mu   sync.Mutex
	last map[model.TaskID]refusedWrite
}

type refusedWrite struct {
	route string
	at    time.Time
}

// NoteRefusedWrite records for the health report that a task may not use a route of Docker's API.
func (a *Agent) NoteRefusedWrite(id model.TaskID, route string) {
	a.refusedWrites.add(id, route, time.Now(), a.Assigned().Tasks)
}

// add records a refusal, and forgets those of the tasks that are no longer assigned.
func (r *refusedWrites) add(id model.TaskID, route string, now time.Time, assigned map[model.TaskID]model.Task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.last, func(id model.TaskID, _ refusedWrite) bool { return assigned[id].ID == "" })
	if r.last == nil {
		r.last = map[model.TaskID]refusedWrite{}
	}
	r.last[id] = refusedWrite{route, now}
}

func (r *refusedWrites) symptoms(id model.TaskID, now time.Time) []pressure.Symptom {
	r.mu.Lock()
	defer r.mu.Unlock()
	w, ok := r.last[id]
	if !ok || now.Sub(w.at) > refusedWriteAge {
		return nil
	}
	return []pressure.Symptom{{Kind: pressure.RefusedWrite, Subject: w.route}}
}
