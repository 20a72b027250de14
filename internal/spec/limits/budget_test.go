package limits

import (
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestWarningBeginsAtEightyPercent(t *testing.T) {
	for m, want := range map[Memory]bool{{Need: 79, Budget: 100}: false, {Need: 80, Budget: 100}: true, {}: false} {
		if got := m.Warning(); (got != "") != want {
			t.Errorf("%d of %d: %q", m.Need, m.Budget, got)
		}
	}
}

func TestMaxTasksFollowsTheBudget(t *testing.T) {
	manager := &model.Node{Role: model.RoleManager}
	manager.Description.DaemonMemory = 1000 << 20
	for mebibytes, c := range map[int]model.Cluster{
		0:   {FeatureLevel: 3},
		16:  {FeatureLevel: 4, Spec: model.ClusterSpec{MemoryBudget: 16 << 20}},
		600: {FeatureLevel: 5, BudgetFloor: 320 << 20},
		900: {FeatureLevel: 5, BudgetFloor: 900 << 20},
	} {
		if got, want := MaxTasks(c, slices.Values([]*model.Node{manager})), mebibytes*128; got != want {
			t.Errorf("got %d tasks, want %d", got, want)
		}
	}
}
