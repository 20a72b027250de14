// Package procfs reads the states of other processes, and the host's use of processors, memory and process ids. See
// proc(5).
package procfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// exitingFlag is the kernel's PF_EXITING.
const exitingFlag = 4

// hasKillPending takes the text of /proc/PID/status. SIGKILL stays pending until the process is gone.
func hasKillPending(status string) bool {
	_, rest, _ := strings.Cut(status, "\nShdPnd:")
	mask, _, _ := strings.Cut(rest, "\n")
	return parseNumber(mask, 16)&(1<<(syscall.SIGKILL-1)) != 0
}

// Dying reports whether a process was killed, is exiting, or is gone. It then runs no more of its own code, but it may
// wait in the kernel for ever: for a file system, or for another process of its pid namespace.
func Dying(pid int) bool {
	stat, err := statOf(pid)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	lives := func(s procfs.ProcStat) bool { return s.Flags&exitingFlag == 0 }
	// A program may end its first thread, and continue with the others.
	exits := !lives(stat) && !slices.ContainsFunc(threads(pid), lives)
	return exits || hasKillPending(read(fmt.Sprint("/proc/", pid, "/status")))
}

func statOf(pid int) (procfs.ProcStat, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStat{}, err
	}
	return p.Stat()
}

func threads(pid int) (out []procfs.ProcStat) {
	all, _ := procfs.AllThreads(pid) // the process may have ended
	for _, t := range all {
		if s, err := t.Stat(); err == nil {
			out = append(out, s)
		}
	}
	return out
}

// WatchWork returns a function that reports whether a process has computed or paged since the last call, or waits for
// a processor now.
func WatchWork(pid int) (works func() bool) {
	last, _ := statOf(pid)
	return func() bool {
		earlier := last
		last, _ = statOf(pid)
		runnable := slices.ContainsFunc(threads(pid), func(s procfs.ProcStat) bool { return s.State == "R" })
		return runnable || last.CPUTime() != earlier.CPUTime() || last.MajFlt != earlier.MajFlt
	}
}

// PIDs returns the number of the host's processes and threads, zombies included, and its limit. 0 means unknown.
func PIDs() (used, limit uint64) {
	_, rest, _ := strings.Cut(read("/proc/loadavg"), "/")
	count, _, _ := strings.Cut(rest, " ")
	setting := func(name string) uint64 { return parseNumber(read("/proc/sys/kernel/"+name), 10) }
	return parseNumber(count, 10), min(setting("pid_max"), setting("threads-max"))
}

// Children returns the number of a process's children, zombies included.
func Children(pid int) (count uint64) {
	lists, _ := filepath.Glob(fmt.Sprint("/proc/", pid, "/task/*/children"))
	for _, path := range lists {
		count += uint64(len(strings.Fields(read(path))))
	}
	return count
}

func read(path string) string {
	text, _ := os.ReadFile(path) // the process may have ended
	return string(text)
}

func parseNumber(text string, base int) uint64 {
	n, err := strconv.ParseUint(strings.TrimSpace(text), base, 64)
	if err != nil {
		return 0
	}
	return n
}
