package task

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// ClientTimeout is the time for which the task of a run waits for its client.
const ClientTimeout = time.Minute

// Once is what a node knows about the task of a run that Decide would start.
type Once struct {
	// Claimed means that the node's disk records an earlier start. A power cut may have come before its report.
	Claimed bool
	// LacksClient means that the task needs a client, and has had none for the time Waited.
	LacksClient bool
	Waited      time.Duration
}

// Decide returns start if the task may start now, and otherwise the decision that replaces it.
func (o Once) Decide(start Output) Output {
	var st model.TaskStatus
	switch {
	case o.Claimed:
		st.State, st.Message, st.Cause.Code = model.TaskFailed, "gone", model.CauseNodeRestarted
		st.Err = "its node has restarted, and the command may have run"
	case !o.LacksClient:
		return start
	case o.Waited >= ClientTimeout:
		st.State, st.Message, st.Err = model.TaskRejected, "cannot be started", "no client has attached"
	default:
		st.State, st.Message = model.TaskPreparing, "waiting for its client"
		st.Cause.Code = model.CauseAwaitsClient
		return Output{Status: st, Sandbox: true}
	}
	return Output{Status: st, Action: Release}
}
