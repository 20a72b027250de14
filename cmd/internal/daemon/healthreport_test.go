package daemon

import (
	"fmt"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// The test tries each order of managers and workers, because the ids of real nodes are random.
func TestCheckupProbesAllManagersAndThreeWorkers(t *testing.T) {
	const others = 7
	for managers := range 1 << others {
		nodes := make([]model.Node, others)
		for i := range nodes {
			n := &nodes[i]
			n.ID, n.Status.State, n.Spec.Role = model.NodeID(fmt.Sprint(i)), model.NodeReady, model.RoleWorker
			if managers&(1<<i) != 0 {
				n.Spec.Role = model.RoleManager
			}
		}
		count := func(all []model.Node, role model.Role) int {
			return len(slices.DeleteFunc(slices.Clone(all), func(n model.Node) bool { return n.Spec.Role != role }))
		}
		peers := choosePeersToProbe("3a", nodes, nil)
		for role, most := range map[model.Role]int{model.RoleManager: others, model.RoleWorker: 3} {
			if got, want := count(peers, role), min(count(nodes, role), most); got != want {
				t.Fatalf("managers %07b: %d nodes with the role %v are probed, want %d", managers, got, role, want)
			}
		}
	}
}
