package process

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// freezer returns the cgroup by which the workload may have been paused. The daemon thaws it for a stop or a kill,
// because older shims do not.
func (h *holding) freezer() cgroup.Freezer { return cgroup.FreezerOf(h.record().PID, string(h.id)) }

// paused reports whether the workload is a frozen container.
func (h *holding) paused() bool { return h.record().Image != nil && h.freezer().Paused() }

// errProbePaused leaves the health of a workload as it is.
var errProbePaused = model.CausePassing.Errorf("paused: %w", executor.ErrUnavailable)

// watchPauses looks for a pause that makes a running health check time out. end reports whether there was one.
func (h *holding) watchPauses() (end func() bool) {
	ctx, cancel := context.WithCancel(context.Background())
	var seen atomic.Bool
	go func() {
		for !seen.Load() && wake.Sleep(ctx, 100*time.Millisecond) {
			seen.Store(h.paused())
		}
	}()
	return func() bool {
		cancel()
		return seen.Load()
	}
}
