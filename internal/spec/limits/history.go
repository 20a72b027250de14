package limits

import "github.com/swarmnet/swarmnet/model"

// JobHistory is the number of finished slots of a replicated job that keep their tasks, and thus their output.
const JobHistory = 1000

// attemptHistory is the number of restart attempts that a slot keeps even if the cluster's task history is shorter.
const attemptHistory = 5

// History returns the number of ended tasks that a slot keeps.
func History(c model.ClusterSpec, maxAttempts uint32) uint32 {
	if maxAttempts == 0 {
		return c.TaskHistory
	}
	return max(c.TaskHistory, min(maxAttempts, attemptHistory-1)+1)
}

// RetriesLater reports whether a slot that has used up its attempts gets more when the restart window has moved on.
func RetriesLater(p model.RestartPolicy) bool {
	return p.Condition != model.RestartNone && p.MaxAttempts > 0 && p.Window > 0
}
