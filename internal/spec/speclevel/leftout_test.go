package speclevel

import (
	"testing"
)

func TestPathsThatOlderClustersLeaveOut(t *testing.T) {
	for path, want := range map[string]uint32{"task.health.defaults.retries": 5, "task.container.groups": 0} {
		if got := LeftOutBelow(path); got != want {
			t.Errorf("%s: got %d, want %d", path, got, want)
		}
	}
}
