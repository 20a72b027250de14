// Package sched sets how the kernel schedules the daemon. Its priority keeps busy workloads from starving it. Its timer
// slack (prctl(2), PR_SET_TIMERSLACK) is the time by which the kernel may delay wake-ups in order to combine them.
package sched

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// daemonNice gives a thread nine times the CPU weight of an ordinary one (sched(7)).
const daemonNice = -10

// RaisePriority gives this process precedence over workloads in the same CPU cgroup. It keeps a nice value that the
// administrator has set. It requires CAP_SYS_NICE.
func RaisePriority() error { return renice(0, daemonNice) }

// ResetPriority gives up the priority that this process has inherited from a caller of RaisePriority.
func ResetPriority() error { return renice(daemonNice, 0) }

// renice changes all threads with one nice value to another.
func renice(from, to int) error {
	for changed := true; changed; { // a new thread has the old value if its parent had it
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("set the nice value: %w", err)
		}
		changed = false
		for _, t := range threads {
			id := threadID(t.Name())
			if raw, err := syscall.Getpriority(syscall.PRIO_PROCESS, id); err != nil || 20-raw != from {
				continue
			}
			changed = true
			if err := syscall.Setpriority(syscall.PRIO_PROCESS, id, to); err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("set the nice value: %w", err)
			}
		}
	}
	return nil
}

// threadID returns the id of an entry of /proc/self/task in this process's pid namespace, or -1 if the thread has
// ended. /proc may belong to an outer namespace.
func threadID(entry string) int {
	status, _ := os.ReadFile("/proc/self/task/" + entry + "/status")
	_, ids, _ := strings.Cut(string(status), "\nNSpid:")
	ids, _, _ = strings.Cut(ids, "\n")
	id, err := strconv.Atoi(ids[strings.LastIndexByte(ids, '\t')+1:])
	if err != nil {
		return -1
	}
	return id
}
