package session

import (
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/util/sealed"
	"github.com/swarmnet/swarmnet/model"
)

// After a power failure, a node must not start from a set without the policy that it has applied.
func TestAPolicyIsSavedBeforeItIsApplied(t *testing.T) {
	path := filepath.Join(t.TempDir(), "assignments")
	s := New(Config{Path: path})
	for i, allowed := range [][]string{nil, {"web"}} {
		next := set(uint64(i + 1))
		next.Tasks["t"] = model.Task{ID: "t", Service: "db"}
		next.Services["db"] = model.Service{ID: "db", Spec: model.ServiceSpec{AllowFrom: allowed}}
		s.accept(next, nil)
	}
	if got, err := Load(path, sealed.Key{}); err != nil || !got.Services["db"].Spec.HasPolicy() {
		t.Errorf("stored: %v, %v", got.Services, err)
	}
}
