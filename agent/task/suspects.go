package task

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// startFailure is the time within which an exit is attributed to the faults that a container had at its start.
const startFailure = 30 * time.Second

// withSuspects adds these faults to the status of a container that has exited with an error.
func withSuspects(s model.TaskStatus, w executor.Status) model.TaskStatus {
	ofService := w.Run == 0 // others keep the status that Docker's clients expect
	if !ofService || w.Image == nil || w.EndedAt.Sub(w.StartedAt) > startFailure {
		return s
	}
	suspects := w.Image.Suspects
	execFailed := slices.Contains([]int{1, 126, 127, 255}, w.ExitCode) // of runc, env and --init
	switch {
	case suspects.Command != "" && execFailed:
		s.Cause = model.CauseNotExecutable.Of(string(model.CauseInterpreter))
		s.Err += ": " + suspects.Command
	case suspects.Mount != "": // it need not be the cause
		s.Err += "; note that " + suspects.Mount
	}
	return s
}
