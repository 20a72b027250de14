// Package tasklog follows the tasks of a node as containers. It makes their events, and remembers those that have
// ended, because the managers stop assigning these at once.
package tasklog

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/util/sealed"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// mostEnded limits the records of ended tasks, whatever history the managers keep.
	mostEnded = 500
	// killed is the exit status of a task whose end was not observed.
	killed = 137
)

// Record is a task as it was last observed.
type Record struct {
	model.Sandbox
	HealthLog []executor.ProbeResult
	// Deleted means that the task does not stay in the history of its service.
	Deleted bool
	// Retired means that only the record and the output are left.
	Retired bool `json:"-"`
}

// Config is the configuration of a Log.
type Config struct {
	// Dir has the records, and survives a reboot. Key encrypts them, because they include the tasks' environments.
	Dir string
	Key sealed.Key
	// OldDir has the unencrypted records of older daemons.
	OldDir string
	// Held reports whether a task still has its workload.
	Held func(model.TaskID) bool
	// Tell takes the events, and must not call the Log.
	Tell   func(...local.Event)
	Logger *slog.Logger
}

// Log has the records of a node's tasks. It is safe for concurrent use.
type Log struct {
	files  *files
	tell   func(...local.Event)
	opened time.Time

	mu      sync.Mutex
	records map[model.TaskID]Record
}

// Open reads the ended tasks. Those that were running when the host went down count as killed.
func Open(cfg Config) *Log {
	l := &Log{files: &files{cfg: cfg}, tell: cfg.Tell, opened: time.Now(), records: map[model.TaskID]Record{}}
	for _, r := range l.files.read() {
		if r.State != model.SandboxExited {
			if cfg.Held(r.ID) {
				continue
			}
			r = r.ended()
			l.files.save(r)
		}
		r.Retired = true
		l.records[r.ID] = r
	}
	return l
}

// Flush waits until all changes have been written.
func (l *Log) Flush() { l.files.flush() }

// Observe takes the present state of a task. It makes up for the events of states that were too short to be observed.
func (l *Log) Observe(r Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was, known := l.records[r.ID]
	switch {
	case was.Retired && !r.Started.IsZero() && !r.Started.Equal(was.Started): // it was resumed after a boot
		was = Record{}
	case was.State == model.SandboxExited:
		was.Deleted = r.Deleted
		l.records[r.ID] = was
		return
	case known:
	case r.State == model.SandboxExited && r.Started.IsZero(): // it has never had a container since the boot
		return
	case !r.Started.IsZero() && r.Started.Before(l.opened): // an earlier daemon has told its start
		was = r
		l.files.save(r)
	default:
		l.event("create", r)
	}
	l.records[r.ID] = r
	if was.Started.IsZero() && !r.Started.IsZero() {
		l.event("start", r)
		l.files.save(r)
	}
	if h := r.Status.Health; h != was.Status.Health && h > model.HealthStarting {
		l.event(local.ActionHealth, r)
	}
	if r.State == model.SandboxExited && !r.Started.IsZero() {
		l.end(r)
	}
}

func (r Record) ended() Record {
	if r.Finished.IsZero() {
		r.Finished, r.Status.ExitCode = time.Now(), killed
	}
	r.State, r.Ports, r.Status.Health = model.SandboxExited, nil, model.HealthNone
	return r
}

func (l *Log) end(r Record) Record {
	r = r.ended()
	l.records[r.ID] = r
	l.event("die", r)
	l.files.save(r)
	return r
}

// Retire notes that the workload of a task has been removed.
func (l *Log) Retire(id model.TaskID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r, known := l.records[id]
	if !known {
		return
	}
	if r.State == model.SandboxRunning {
		r = l.end(r)
	}
	if r.Deleted || r.Started.IsZero() {
		l.forget(r)
		return
	}
	r.Retired = true
	l.records[id] = r
	l.makeRoom()
}

// makeRoom forgets a record of the service with the most, if there are too many. So a crash loop displaces no others.
func (l *Log) makeRoom() {
	byService := map[model.ServiceID][]model.TaskID{}
	count := 0
	for id, r := range l.records {
		if r.Retired {
			byService[r.ServiceID] = append(byService[r.ServiceID], id)
			count++
		}
	}
	if count <= mostEnded {
		return
	}
	most := slices.MaxFunc(slices.Collect(maps.Values(byService)), func(a, b []model.TaskID) int {
		return len(a) - len(b)
	})
	oldest := slices.MinFunc(most, func(a, b model.TaskID) int {
		return l.records[a].Finished.Compare(l.records[b].Finished)
	})
	l.forget(l.records[oldest])
}

// Forget removes the record of a task. It returns false, and does nothing, if the task has not retired yet.
func (l *Log) Forget(id model.TaskID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	r, known := l.records[id]
	if r.Retired {
		l.forget(r)
	}
	return r.Retired || !known
}

func (l *Log) forget(r Record) {
	delete(l.records, r.ID)
	l.files.remove(r.ID)
	l.event("remove", r)
}

func (l *Log) event(action string, r Record) {
	e := local.Event{
		Kind: "task", Action: action, ID: string(r.ID), Name: r.Spec.Name, Actor: "node", Sandbox: &r.Sandbox,
		ExitCode: r.Status.ExitCode,
	}
	if action == local.ActionHealth {
		e.Detail = r.Status.Health.String()
	}
	l.tell(e)
}

// Get returns the record of a task.
func (l *Log) Get(id model.TaskID) (Record, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r, known := l.records[id]
	return r, known
}

// Sandboxes returns the tasks whose id and name match, in no particular order.
func (l *Log) Sandboxes(match func(id model.TaskID, name string) bool) (out []model.Sandbox) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, r := range l.records {
		if match(id, r.Spec.Name) {
			out = append(out, r.Sandbox)
		}
	}
	return out
}

// All returns the records, in no particular order.
func (l *Log) All() []Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.records))
}
