package daemon

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
)

func TestLastImageOfARemovedServiceRests(t *testing.T) {
	free, since, now := []containerd.Unused{{}}, unusedSince{}, time.Now()
	for i, step := range []struct {
		free []containerd.Unused
		due  int
	}{{free, 0}, {nil, 0}, {free, 0}, {free, 1}} { // it is needed again at the second step
		if got := since.dueForRemoval(step.free, now.Add(time.Duration(i)*imageRemovalDelay), false); len(got) != step.due {
			t.Errorf("step %d: %d are due", i, len(got))
		}
	}
}

func TestShortDiskSparesCopiesOfLoadedImages(t *testing.T) {
	due := new(unusedSince).dueForRemoval([]containerd.Unused{{FromArchive: true}, {}}, time.Now(), true)
	if len(due) != 1 || due[0].FromArchive {
		t.Errorf("due: %+v", due)
	}
}
