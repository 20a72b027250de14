package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

func TestUpgradedClusterKeepsRoomInItsBudget(t *testing.T) {
	spec := model.DefaultClusterSpec()
	spec.TaskHistory = 100_000
	cluster, err := ca.NewCluster(spec, time.Now())
	succeeds(t, err)
	v := model.Service{ID: model.ServiceID(model.DeriveID("a"))}
	v.Spec = model.ServiceSpec{Name: "a", Replicas: 1, Task: model.TaskSpec{Command: []string{"x"}}}
	backup := state.New() // of level 1, which has no budget
	for _, c := range []state.Command{state.CreateCluster{Cluster: cluster}, state.CreateService{Service: v}} {
		backup, _, _ = state.Apply(backup, c, state.Meta{At: time.Now()})
	}
	id, node, err := ca.FirstManager(cluster, "m1", model.AvailabilityActive, time.Now())
	succeeds(t, err)
	cfg := Config{Identity: id, DataDir: t.TempDir()}
	_, err = Restore(Recovery{DataDir: cfg.DataDir, Addr: "127.0.0.1:1", Now: time.Now()}, backup, node)
	succeeds(t, err)
	m := start(t, cfg)
	testwait.NoError(t, "the need is recorded", func() error {
		c, _ := m.View().Cluster()
		if c.BudgetFloor <= max(m.Memory().Need, model.DefaultMemoryBudget) || m.Memory().Budget != c.BudgetFloor {
			return fmt.Errorf("the floor is %d, and the cluster needs %s", c.BudgetFloor, m.Memory())
		}
		return nil
	})
	if warning := m.Memory().Warning(); !strings.Contains(warning, "the largest service is a,") {
		t.Errorf("the warning is %q", warning)
	}
}
