package runner

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// gossipRow is the published state of one endpoint.
type gossipRow struct {
	network model.NetworkID
	state   gossip.EndpointState
}

// reportStatus passes on the status of a task if it has changed.
func (r *runner) reportStatus(want desired.Task, st model.TaskStatus) error {
	st.LocalBinds = r.hasLocalBinds(want, st.State)
	if !task.MustReport(want.Task, st, r.reported) {
		return nil
	}
	if st.At.IsZero() {
		st.At = time.Now()
	}
	if st.State.Terminal() && !want.Standalone() && want.Spec.HasData() && r.cfg.ReportData != nil {
		r.cfg.ReportData(want.Task)
	}
	if err := r.cfg.Node.Report(want, st); err != nil {
		return err
	}
	r.reported = st
	return nil
}

// recordObservation passes a service's task with the status st to Config.Observed, for the node's history of tasks.
func (r *runner) recordObservation(t model.Task, st model.TaskStatus, workload executor.Status) {
	if r.cfg.Observed != nil && !t.Standalone() {
		t.Status = st
		r.cfg.Observed(t, workload)
	}
}

// publishEndpoints publishes the state of the task's endpoints by gossip. EndpointUnknown removes them.
func (r *runner) publishEndpoints(want desired.Task, state gossip.EndpointState) {
	if state == gossip.EndpointUnknown {
		for ep, published := range r.rows {
			r.cfg.Gossip.DeleteEndpoint(published.network, ep)
			delete(r.rows, ep)
		}
		return
	}
	for i, ep := range want.Endpoints {
		// If the task is Ready, its sandbox has an interface for each endpoint, in the same order.
		if want.Ready && i < len(want.Sandbox.Interfaces) && want.Sandbox.Interfaces[i].VNI.Local() {
			continue // other nodes do not know this network
		}
		if row := (gossipRow{ep.Network, state}); r.rows[ep.ID] != row {
			r.rows[ep.ID] = row
			r.cfg.Gossip.SetEndpoint(ep.Network, ep.ID, state)
		}
	}
}
