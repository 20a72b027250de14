package task

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// MustReport reports whether the managers lack a status of t, which has the status that they have stored. last is the
// one that this daemon has reported before, or zero.
func MustReport(t model.Task, st, last model.TaskStatus) bool {
	switch {
	case st.State < t.Status.State:
		return false
	case last != model.TaskStatus{}:
		return differs(st, last)
	case st.State == t.Status.State && st.State.Terminal(): // an end is final, and an earlier daemon knew more about it
		return false
	}
	return differs(st, t.Status)
}

// differs compares two statuses without their times and PIDs. A PID alone would cost each start another log entry, so
// it waits for the next report.
func differs(a, b model.TaskStatus) bool {
	a.At, b.At = time.Time{}, time.Time{}
	a.PID, b.PID = 0, 0
	return a != b
}
