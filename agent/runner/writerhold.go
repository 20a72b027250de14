package runner

import (
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// A hold keeps tasks from starting to write to a volume, so that an export of its files is consistent.

// errWriterHeld is the message of a held task. CausePassing marks a brief wait, which is no failure.
var errWriterHeld = model.CausePassing.Errorf("waiting for the export of its files to end")

// HoldWriters keeps the matching tasks from starting until release is called. matches is called only for tasks with a
// writable mount, from any goroutine. There may be one hold at a time. A start that is under way continues: see
// MayWrite.
func (rs *Runners) HoldWriters(matches func(model.Task) bool) (release func()) {
	// The lock waits for a task that admitWriter is just allowing to start. So each task either sees the hold, or shows
	// in MayWrite afterwards.
	rs.writerAdmission.Lock()
	defer rs.writerAdmission.Unlock()
	rs.heldWriters.Store(&matches)
	return func() { rs.heldWriters.Store(nil) }
}

// isWriterHeld reports whether the current hold matches a task. It is only called for one with a writable mount.
func (rs *Runners) isWriterHeld(t model.Task) bool {
	matches := rs.heldWriters.Load()
	return matches != nil && (*matches)(t)
}

// MayWrite reports whether the workload of a task with a writable mount runs, or is starting.
func (rs *Runners) MayWrite(id model.TaskID) bool {
	r := rs.get(id)
	admitted := r != nil && r.writerAdmitted.Load() // read first, because it is cleared after the start
	phase := rs.cfg.Executor.Status(id).Phase
	return admitted || phase == executor.Starting || phase == executor.Running
}
