package manager

import (
	"bytes"
	"testing"
	"time"
)

// A manager may lead right after it has got a snapshot, without an entry that tells it the time of the last leader.
func TestLeaderFromASnapshotRecordsTheStepOfItsClock(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	var image bytes.Buffer
	_, err := m.View().Snapshot().WriteTo(&image)
	noError(t, err)
	for _, offset := range []time.Duration{year, -year} {
		next := &running{Manager: &Manager{replica: newReplica()}}
		next.stepClock(offset)
		noError(t, next.replica.Restore(bytes.NewReader(image.Bytes())))
		if _, step, _ := next.replica.clock.readSteps(1); step.Round(time.Hour) != offset {
			t.Errorf("its clock is off by %v, and it records a step of %v", offset, step)
		}
	}
}
