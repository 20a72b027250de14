package kernel

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

// leastLimit is the limit below which a count is not reported, because such a limit was chosen to fit exactly.
const leastLimit = 10

func percent(used, limit uint64) uint64 {
	if limit < leastLimit {
		return 0
	}
	return uint64(100 * float64(min(used, limit)) / float64(limit))
}

// nearLimits returns the limits that a task has nearly used up, except for those that held has as reached.
func nearLimits(pid int, g cgroup.Group, memoryLimit uint64, held []pressure.Symptom) (out []pressure.Symptom) {
	add := func(kind, reached pressure.Kind, used, limit uint64) {
		known := func(s pressure.Symptom) bool { return s.Kind == reached || s.Kind == kind }
		share := percent(used, limit)
		if share >= pressure.Nearly && !slices.ContainsFunc(slices.Concat(held, out), known) {
			out = append(out, pressure.Symptom{Kind: kind, Subject: fmt.Sprint(limit), Amount: share})
		}
	}
	if memoryLimit > 0 { // the kernel can reclaim the rest; version 1 calls anonymous memory rss
		used := g.Number("memory.stat", "anon ") + g.Number("memory.stat", "rss ") + g.Number("memory.stat", "shmem ")
		add(pressure.NearMemory, "", used, memoryLimit)
	}
	add(pressure.NearPids, pressure.Pids, g.Number("pids.current", ""), g.Number("pids.max", ""))
	for _, pid := range g.Sample(pid) {
		var files unix.Rlimit
		if unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &files) == nil {
			add(pressure.NearFiles, pressure.Files, openFiles(pid, files.Cur), files.Cur)
		}
	}
	return out
}

// openFiles returns the number of a process's open files. It may return less if that is far from limit, or very high.
func openFiles(pid int, limit uint64) uint64 {
	dir := fmt.Sprint("/proc/", pid)
	if st, err := os.Stat(dir + "/fd"); err == nil && st.Size() > 0 { // since Linux 6.2
		return uint64(st.Size())
	}
	status, _ := os.ReadFile(dir + "/status")
	_, rest, _ := strings.Cut(string(status), "\nFDSize:")
	var slots uint64
	if _, err := fmt.Sscan(rest, &slots); err != nil || percent(slots, limit) < pressure.Nearly {
		return 0
	}
	f, err := os.Open(dir + "/fd")
	if err != nil {
		return 0
	}
	defer f.Close()
	names, _ := f.Readdirnames(1 << 16)
	return uint64(len(names))
}
