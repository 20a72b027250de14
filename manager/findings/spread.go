package findings

import (
	"cmp"
	"fmt"

	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// crowded notes a service whose replicas all run on one node, although a rebalance would move some.
func (in Input) crowded(s model.Service, tasks []*model.Task) []Finding {
	if s.Spec.Mode != model.Replicated || s.Spec.Replicas < 2 || !s.Update.Settled() {
		return nil
	}
	var node model.NodeID
	for _, t := range tasks {
		if !t.Wanted() {
			continue
		}
		node = cmp.Or(node, t.Node)
		if t.Node != node || t.Status.State != model.TaskRunning {
			return nil
		}
	}
	moves := scheduler.Rebalance(state.NewDraft(in.View, in.Now), []model.ServiceID{s.ID})
	if len(moves) == 0 {
		return nil
	}
	found := fmt.Sprintf("all its replicas run on %s, although %s could take one",
		in.names(node), in.names(moves[0].To))
	return []Finding{ServiceObject(s).note("spread", found, command("swarmnet", "service", "rebalance", s.Spec.Name))}
}
