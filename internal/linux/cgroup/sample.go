package cgroup

import (
	"slices"
	"strconv"
	"strings"
)

// Sample returns the main process of a task and a few others of its group, such as the workers of a server.
func (g Group) Sample(main int) []int {
	const most = 8
	others := slices.DeleteFunc(g.Processes(), func(pid int) bool { return pid == main })
	return append([]int{main}, others[:min(len(others), most-1)]...)
}

// Processes returns the ids of the processes in the group itself.
func (g Group) Processes() (pids []int) {
	var procs string
	for i := 0; i < len(g) && procs == ""; i++ { // a hierarchy may be mounted elsewhere
		procs = read(g[i].Path, "cgroup.procs")
	}
	for field := range strings.FieldsSeq(procs) {
		if pid, _ := strconv.Atoi(field); pid > 0 {
			pids = append(pids, pid)
		}
	}
	return pids
}
