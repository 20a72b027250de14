package cgroup

import (
	"strconv"
	"strings"
)

// Sample returns the main process of a task and a few others of its group, such as the workers of a server.
func (g Group) Sample(main int) []int {
	const most = 8
	pids := []int{main}
	var procs string
	for i := 0; i < len(g) && procs == ""; i++ { // a hierarchy may be mounted elsewhere
		procs = read(g[i].Path, "cgroup.procs")
	}
	for field := range strings.FieldsSeq(procs) {
		if pid, _ := strconv.Atoi(field); pid > 0 && pid != main {
			pids = append(pids, pid)
		}
		if len(pids) == most {
			break
		}
	}
	return pids
}
