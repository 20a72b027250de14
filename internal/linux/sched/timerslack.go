package sched

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// DefaultTimerSlack is the kernel's default for a process.
const DefaultTimerSlack = 50 * time.Microsecond

// SetTimerSlack sets the slack of all threads of this process. New threads and processes inherit it. This requires CAP_SYS_NICE
// (proc_pid_timerslack_ns(5)).
func SetTimerSlack(slack time.Duration) error {
	want := strconv.FormatInt(slack.Nanoseconds(), 10)
	for {
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("set the timer slack: %w", err)
		}
		changed := false // a new thread has the old value if its parent had it
		for _, t := range threads {
			file := "/proc/" + t.Name() + "/timerslack_ns"
			have, err := os.ReadFile(file)
			if err == nil && strings.TrimSpace(string(have)) != want {
				changed = true
				err = os.WriteFile(file, []byte(want), 0)
			}
			switch {
			case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ESRCH): // the thread has ended
			case errors.Is(err, fs.ErrPermission):
				return fmt.Errorf("set the timer slack, which takes CAP_SYS_NICE: %w", err)
			case err != nil:
				return fmt.Errorf("set the timer slack: %w", err)
			}
		}
		if !changed {
			return nil
		}
	}
}
