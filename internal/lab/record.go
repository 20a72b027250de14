package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

// record describes the supervisor of a lab. It is stored in the lab's directory.
type record struct {
	PID int
	// Start is the supervisor's start time in ticks since boot (proc_pid_stat(5), field 22). It distinguishes the
	// supervisor from a later process with the same pid.
	Start  string
	Binary string
	Underlay
	// DaemonArgs are the arguments that all daemons have in common.
	DaemonArgs []string
	// UntrustedUnderlay is that of Config.
	UntrustedUnderlay bool `json:",omitempty"`
	// Containerd is set if the nodes run containerd.
	Containerd bool
	// Cgroup is the cgroup in which the lab was started.
	Cgroup cgroup.Group
	Homes  []Home `json:",omitempty"`
	Disks  bool   `json:",omitempty"`
}

func recordPath(dir string) string { return filepath.Join(dir, "lab.json") }

func (r record) save(dir string) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(recordPath(dir), b, 0o600)
}

// loadRecord reads the record of a lab. ok is false if there is no valid record, because the lab has never started.
func loadRecord(dir string) (r record, ok bool) {
	b, err := os.ReadFile(recordPath(dir))
	return r, err == nil && json.Unmarshal(b, &r) == nil && r.PID > 0
}

// startTime returns the start time of a process, or "" if the process does not exist or has ended.
func startTime(pid int) string {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return ""
	}
	stat, err := proc.Stat()
	if err != nil || stat.State == "Z" || stat.State == "X" {
		return ""
	}
	return fmt.Sprint(stat.Starttime)
}

// isUp reports whether the lab in a directory is running.
func (r record) isUp(dir string) bool {
	seesSupervisor := r.Start != "" && startTime(r.PID) == r.Start
	return seesSupervisor || supervisorAnswers(dir)
}

// supervisorAnswers is the test for a process in another pid namespace, such as a node's shell. There, the recorded pid
// means nothing. A supervisor that is too busy to answer in time is running, too.
func supervisorAnswers(dir string) bool {
	_, err := ask(supervisorSocket(dir), request{Op: "status"}, askTimeout)
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

// end kills the supervisor and waits until its pid namespace is gone. pid 1 of a namespace can only be waited for
// after every process in it has been reaped (pid_namespaces(7)).
func (r record) end(timeout time.Duration) error {
	fd, err := unix.PidfdOpen(r.PID, 0)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot watch the lab's supervisor, process %d: %w", r.PID, err)
	}
	defer unix.Close(fd)
	// The descriptor now refers to a fixed process, so its start time can be checked.
	if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", r.PID)); err != nil || !strings.Contains(string(b), " "+r.Start+" ") {
		return nil
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("cannot end the lab's supervisor, process %d: %w", r.PID, err)
	}
	deadline := time.Now().Add(timeout)
	for {
		p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		n, err := unix.Poll(p, int(time.Until(deadline).Milliseconds()))
		switch {
		case n > 0:
			return nil
		case err != nil && !errors.Is(err, unix.EINTR):
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("the lab's processes did not end within %v: process %d is stuck in the kernel", timeout, r.PID)
		}
	}
}

// claimDir creates the directory of a lab. If it exists, the error is fs.ErrExist. A directory of another user in the
// shared /tmp is refused.
func claimDir(dir string) error {
	err := os.Mkdir(dir, 0o700)
	if errors.Is(err, fs.ErrExist) {
		if err := checkDir(dir); err != nil {
			return err
		}
	}
	return err
}

func checkDir(dir string) error {
	st, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if sys, ok := st.Sys().(*syscall.Stat_t); !ok || !st.IsDir() || int(sys.Uid) != os.Getuid() {
		return fmt.Errorf("%s is not this user's directory: choose another --name", dir)
	}
	return nil
}
