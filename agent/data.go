package agent

import "github.com/swarmnet/swarmnet/model"

// reportData passes the present state of a task's volumes to the session.
func (a *Agent) reportData(t model.Task) {
	a.volumes.reportNow(t)
}
