package agent

import (
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// prepareData returns an error if a workload would start without data that it has had on this node.
func (a *Agent) prepareData(t model.Task) error {
	if err := a.volumes.checkData(t); err != nil || t.Standalone() {
		return err
	}
	return a.binds.PrepareStart(t)
}

// reportData passes the present state of a task's volumes and bind mounts to the session.
func (a *Agent) reportData(t model.Task) {
	a.volumes.reportNow(t)
	if t.Slot != 0 && binds.Written(t.Spec) != nil {
		a.binds.Refresh(binds.Paths(t.Spec))
	}
}
