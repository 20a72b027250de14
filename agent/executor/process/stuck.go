package process

import (
	"path/filepath"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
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
			h.stuck.Store(true)
			h.killShim()
			_ = h.conn.CloseRead() // a shim in such a call outlasts even SIGKILL
			return
		}
	}
}

func (h *holding) killIfStarting() {
	if h.record().Phase == executor.Starting {
		h.killShim()
	}
}

// endStuck returns the final record of a start that watchStart has ended, and saves it for later daemons.
func (h *holding) endStuck(rec record) record {
	rec.Phase = executor.Ended
	rec.EndedAt = time.Now()
	rec.ExitCode = 125
	rec.Err = "its start has made no progress for " + startTimeout.String()
	rec.Cause = swarmnet.CauseStuck.Of("")
	revoke(h.dir)
	_ = writeJSON(filepath.Join(h.dir, recordFile), rec, atomicfile.NoSync) // otherwise they find it lost
	return rec
}
