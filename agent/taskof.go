package agent

import (
	"fmt"
	"os"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
)

// TaskOf returns the task or sandbox in which a process runs. Shortly after the agent's start, it may have only its id.
//
// Each workload has a pid namespace of its own. Of another engine's container, only the network namespace is known.
func (a *Agent) TaskOf(pid int) (swarmnet.Task, bool) {
	namespace := func(pid int, kind string) string {
		name, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, kind)) // the process may have ended
		return name
	}
	its := map[string]string{"pid": namespace(pid, "pid"), "net": namespace(pid, "net")}
	var found swarmnet.Task
	for _, id := range a.parts.executor.List() {
		w, want, kind := a.parts.executor.Status(id), a.runners.Wanted(id), "pid"
		if want.Stack.Adoption != nil {
			kind = "net"
		}
		if w.Phase == executor.Running && its[kind] != "" && its[kind] == namespace(w.PID, kind) {
			if found = want.Task; kind == "pid" { // it may share the network of such a container
				found.ID = id
				break
			}
		}
	}
	return found, found.ID != ""
}
