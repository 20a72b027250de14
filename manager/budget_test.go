package manager

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager/state"
)

func TestUpgradedClusterKeepsRoomInItsBudget(t *testing.T) {
	m := initAtLevel(t, 3)
	c, _ := m.View().Cluster()
	c.Spec.TaskHistory = 100_000
	v := swarmnet.Service{ID: swarmnet.ServiceID(swarmnet.DeriveID("a"))}
	v.Spec = swarmnet.ServiceSpec{Name: "a", Replicas: 1, Task: swarmnet.TaskSpec{Command: []string{"x"}}}
	_, err := m.Propose(t.Context(), "test", state.UpdateCluster{Spec: c.Spec}, state.CreateService{Service: v})
	before := m.Memory()
	if err != nil || before.Need <= swarmnet.DefaultMemoryBudget || before.Budget != 0 {
		t.Fatalf("at level 3, the cluster needs %s: %v", before, err)
	}
	m.cfg.MaxLevel, m.cfg.Bootstrap = 0, nil
	m = m.restart(t)
	testwait.NoError(t, "the need is recorded", func() error {
		if c, _ := m.View().Cluster(); c.BudgetFloor <= before.Need || m.Memory().Budget != c.BudgetFloor {
			return fmt.Errorf("the floor is %d, and the cluster needs %s", c.BudgetFloor, m.Memory())
		}
		return nil
	})
	if warning := m.Memory().Warning(); !strings.Contains(warning, "the largest service is a,") {
		t.Errorf("the warning is %q", warning)
	}
}
