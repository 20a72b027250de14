package containerd

import (
	"bytes"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/model"
)

// pidfd refers to one process, even after its id has been reused.
type pidfd struct{ *os.File }

// openPidfd opens a process of a container. Its cgroup proves that the process id is still that container's.
func openPidfd(pid int, container string) (pidfd, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return pidfd{}, fmt.Errorf("cannot follow the container's process: %w", err)
	}
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if !bytes.Contains(groups, []byte("/"+container)) || unix.SetNonblock(fd, true) != nil {
		unix.Close(fd)
		return pidfd{}, fmt.Errorf("process %d is not the container's", pid)
	}
	return pidfd{os.NewFile(uintptr(fd), "pidfd")}, nil
}

// Kill kills the container of a task without containerd, if pid is still its first process.
func Kill(id model.TaskID, pid int) {
	if p, err := openPidfd(pid, string(id)); err == nil {
		_ = p.signal(syscall.SIGKILL) // it may have ended
		_ = cgroup.FreezerOf(pid, string(id)).Thaw()
		p.Close()
	}
}

func (p pidfd) signal(sig syscall.Signal) error {
	return rawfd.Use(p.File, func(fd int) error { return unix.PidfdSendSignal(fd, sig, nil, 0) })
}

// wait returns when the process has ended. It occupies no thread.
func (p pidfd) wait() {
	raw, _ := p.SyscallConn() // these calls fail only for a closed file
	_ = raw.Read(func(fd uintptr) bool {
		for {
			if n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0); err != unix.EINTR {
				return n > 0
			}
		}
	})
}

// exitCode returns the status of a process that has been reaped. Linux keeps it since 6.15.
func (p pidfd) exitCode() (int, bool) {
	info := unix.PidfdInfo{Mask: unix.PIDFD_INFO_EXIT}
	err := rawfd.Use(p.File, func(fd int) error { return unix.IoctlPidfdInfo(fd, &info) })
	ws, ok := syscall.WaitStatus(info.Exit_code), err == nil && info.Mask&unix.PIDFD_INFO_EXIT != 0
	if ws.Signaled() {
		return 128 + int(ws.Signal()), ok
	}
	return ws.ExitStatus(), ok
}
