package manager

import (
	"runtime"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// TestMemoryIsBounded changes a large service many times. The history that the manager keeps for watchers and other
// managers must not grow with the number of changes.
func TestMemoryIsBounded(t *testing.T) {
	testenv.Heavy(t)
	m := initCluster(t)
	spec := model.ServiceSpec{Name: "web", Replicas: 1, Task: model.TaskSpec{Command: []string{"sleep", "1000"}}}
	id := model.ServiceID(model.NewID())
	propose := func(c state.Command) error {
		results, err := m.Propose(t.Context(), "test", c)
		if err == nil && results[0].Err != nil {
			t.Fatal(results[0].Err)
		}
		return err
	}
	if err := propose(state.CreateService{Service: model.Service{ID: id, Spec: spec}}); err != nil {
		t.Fatal(err)
	}
	heap := func() int {
		runtime.GC()
		var s runtime.MemStats
		runtime.ReadMemStats(&s)
		return int(s.HeapAlloc)
	}
	before := heap()
	const changes, size = 600, 100_000
	for i := range changes {
		spec.Labels = map[string]string{"large": strings.Repeat(string(rune('a'+i%26)), size)}
		testwait.NoError(t, "the change", func() error { // on a busy machine, a proposal may time out
			return propose(state.UpdateService{ID: id, Spec: spec})
		})
	}
	if grown := heap() - before; grown > changes*size/2 {
		t.Fatalf("after changes of %d octets the heap has %d more", changes*size, grown)
	}
}
