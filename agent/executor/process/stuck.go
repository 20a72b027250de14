package process

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/linux/procfs"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// startTimeout is the time for which a shim may be silent during a start. It is longer than the shim's own wait for
// containerd.
const startTimeout = 150 * time.Second

// tellProgress extends the deadline of watchStart.
func (s *shim) tellProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tell()
}

// watchStart ends a start that is stuck. The shim cannot, because its system call may never return.
func (h *holding) watchStart(followed <-chan struct{}) {
	for st, changed := h.watch(); st.Phase == executor.Starting; st, changed = h.watch() {
		select {
		case <-changed:
		case <-followed:
			return
		case <-time.After(startTimeout):
			h.abandon(model.CauseStuck.Errorf("its start has made no progress for %s", startTimeout))
			return
		}
	}
}

// killIfStuck kills a shim that should have killed its workload by now. Its start hangs, or it has stalled since it
// acknowledged the stop.
func (h *holding) killIfStuck() {
	rec := h.record()
	isUnharmed := rec.Phase == executor.Running && !rec.Exiting && rec.PID > 0 && !procfs.Dying(rec.PID)
	if rec.Phase == executor.Starting || isUnharmed {
		h.killShim()
	}
}

// Dying reports whether the command of a running workload was killed or is exiting.
func (e *Executor) Dying(id model.TaskID) bool {
	st := e.Status(id)
	return st.Phase == executor.Running && st.PID > 0 && procfs.Dying(st.PID)
}

// Abandon kills a workload, and lets it end with an error without waiting for its processes or its shim.
func (e *Executor) Abandon(id model.TaskID, why error) {
	if h, err := e.get(id); err == nil && h.conn != nil {
		h.abandon(why)
	}
}

func (h *holding) abandon(why error) {
	h.abandoned.Store(&why)
	h.killShim()
	_ = h.conn.CloseRead() // a shim that hangs in a system call survives even SIGKILL
}

// endAbandoned returns the final record of an abandoned workload, and saves it for later daemons.
func (h *holding) endAbandoned(rec record, why error) record {
	rec.ExitCode = 125
	if rec.Phase == executor.Running {
		containerd.Kill(h.id, rec.PID) // a slow start may have succeeded at the last moment
		rec.ExitCode = noStatus
		why = fmt.Errorf("its exit status is unknown: %w", why)
	}
	rec.Phase = executor.Ended
	rec.EndedAt = time.Now()
	rec.Err = why.Error()
	rec.Cause = model.CauseOf(why)
	revoke(h.dir)
	_ = writeJSON(filepath.Join(h.dir, recordFile), rec, atomicfile.NoSync) // otherwise they find it lost
	return rec
}
