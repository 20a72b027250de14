package agent

import (
	"os"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/model"
)

// Exec starts a command in a task or sandbox of this node.
func (a *Agent) Exec(id model.TaskID, x executor.Exec) (executor.Process, error) {
	return a.parts.executor.Exec(id, x)
}

// Signal sends a signal to the command of a sandbox.
func (a *Agent) Signal(id model.TaskID, signal string) error {
	return a.parts.executor.Signal(id, signal)
}

// Join attaches files to the output of a running task or sandbox of this node, as `docker attach` does.
func (a *Agent) Join(id model.TaskID, stdout, stderr *os.File) (executor.Attachment, error) {
	return a.parts.executor.Attach(id, stdout, stderr)
}

// ExpectJoin makes the next start of a task or sandbox hold its output back for a Join, so that none is lost. started
// is closed after that start. The caller calls done when it has joined, or has given up.
func (a *Agent) ExpectJoin(id model.TaskID) (started <-chan struct{}, done func()) {
	if e, ok := a.parts.executor.(*process.Executor); ok {
		defer a.runners.WorkloadChanged(id) // a one-off task may wait for its client before it starts
		return e.Expect(id)
	}
	return nil, func() {} // only the fakes of tests are other executors
}

// HoldConsole registers a client of a console, which is an interactive task from `swarmnet service run`. The console
// keeps running until hangUp is called.
func (a *Agent) HoldConsole(id model.TaskID) (hangUp func()) { return a.runners.HoldConsole(id) }

// Processes returns the processes of a running task or sandbox of this node.
func (a *Agent) Processes(id model.TaskID) ([]executor.Proc, error) {
	return a.parts.executor.Processes(id)
}
