package agent

import (
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/procfs"
)

// PIDs returns the host's use of process ids. If few are left, it finds the workload with the most.
func (a *Agent) PIDs() (p doctor.PIDs) {
	p.Used, p.Limit = procfs.PIDs()
	if !p.Short() {
		return p
	}
	for _, id := range a.runners.IDs() {
		w := a.parts.executor.Status(id)
		if w.Phase != executor.Running {
			continue
		}
		pids := cgroup.UsageOf(w.PID, string(id)).Pids
		if pids == 0 { // a host program without limits has no cgroup
			pids = procfs.Children(w.PID)
		}
		if pids <= p.Held { // the most so far
			continue
		}
		t := a.runners.Wanted(id)
		p.Held, p.Holder, p.Service = pids, "task "+t.ShortName(), t.ServiceName
		if t.Standalone() {
			p.Holder, p.Service = "container "+t.Name(), ""
		}
	}
	return p
}
