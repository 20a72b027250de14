// Package procstate reads the states of other processes, and the host's use of process ids. See proc(5).
package procstate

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
)

// exitingFlag is the kernel's PF_EXITING.
const exitingFlag = 4

// stat has some fields of /proc/PID/stat.
type stat struct {
	state              string
	flags, faults, cpu uint64
}

// parseStat returns zeros for the fields that it cannot read.
func parseStat(text string) stat {
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:]) // the name before them is any text
	const first, last = 3, 15                                           // as proc_pid_stat(5) counts
	if len(fields) <= last-first {
		return stat{}
	}
	number := func(field int) uint64 { return parseNumber(fields[field-first], 10) }
	return stat{
		state: fields[0], flags: number(9), faults: number(12), cpu: number(14) + number(15),
	}
}

// hasKillPending takes the text of /proc/PID/status. SIGKILL stays pending until the process is gone.
func hasKillPending(status string) bool {
	_, rest, _ := strings.Cut(status, "\nShdPnd:")
	mask, _, _ := strings.Cut(rest, "\n")
	return parseNumber(mask, 16)&(1<<(syscall.SIGKILL-1)) != 0
}

// Dying reports whether a process was killed, is exiting, or is gone. It then runs no more of its own code, but it may
// wait in the kernel for ever: for a file system, or for another process of its pid namespace.
func Dying(pid int) bool {
	dir := fmt.Sprint("/proc/", pid)
	text, err := os.ReadFile(dir + "/stat")
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	lives := func(s stat) bool { return s.flags&exitingFlag == 0 }
	// A program may end its first thread, and continue with the others.
	exits := !lives(parseStat(string(text))) && !slices.ContainsFunc(threads(dir), lives)
	return exits || hasKillPending(read(dir+"/status"))
}

func threads(dir string) (out []stat) {
	paths, _ := filepath.Glob(dir + "/task/*/stat")
	for _, path := range paths {
		out = append(out, parseStat(read(path)))
	}
	return out
}

// WatchWork returns a function that reports whether a process has computed or paged since the last call, or waits for
// a processor now.
func WatchWork(pid int) (works func() bool) {
	dir := fmt.Sprint("/proc/", pid)
	last := parseStat(read(dir + "/stat"))
	return func() bool {
		earlier := last
		last = parseStat(read(dir + "/stat"))
		runnable := slices.ContainsFunc(threads(dir), func(s stat) bool { return s.state == "R" })
		return runnable || last.cpu != earlier.cpu || last.faults != earlier.faults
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
