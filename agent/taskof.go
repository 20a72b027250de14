package agent

import (
	"fmt"
	"os"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/model"
)

// TaskOf returns the task or sandbox in which a process runs. Shortly after the agent's start, the result may have only
// an id.
//
// The processes of an adopted sandbox, whose container another engine runs, are recognised by their network namespace.
func (a *Agent) TaskOf(pid int) (model.Task, bool) {
	processNetns, _ := os.Stat(fmt.Sprintf("/proc/%d/ns/net", pid)) // after an error it is nil, which matches nothing
	isNamespaceAt := func(namespace os.FileInfo, path string) bool {
		other, _ := os.Stat(path)
		return os.SameFile(namespace, other)
	}
	var adopted model.Task
	for _, id := range a.parts.executor.List() {
		switch w, want := a.parts.executor.Status(id), a.runners.Wanted(id); {
		case want.Stack.Adoption != nil:
			if isNamespaceAt(processNetns, a.parts.sandboxes.Path(want.Sandbox.Name)) {
				adopted = want.Task // search on: the process may belong to a workload that shares this namespace
			}
		case w.Phase == executor.Running:
			if belongs, err := process.Members(id, w.PID); err == nil && belongs(pid) {
				want.ID = id // want is empty until the runner has its desired state
				return want.Task, true
			}
		}
	}
	return adopted, adopted.ID != ""
}
