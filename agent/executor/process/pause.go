package process

import (
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

// freezer returns the cgroup by which the workload may have been paused. The daemon thaws it for a stop or a kill,
// because older shims do not.
func (h *holding) freezer() cgroup.Freezer { return cgroup.FreezerOf(h.record().PID, string(h.id)) }

// paused reports whether the workload is a frozen container.
func (h *holding) paused() bool { return h.record().Image != nil && h.freezer().Paused() }
