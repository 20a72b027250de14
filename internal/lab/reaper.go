package lab

import (
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// children has the processes of a pid 1. A pid 1 must also reap processes that it did not start: any process in its
// pid namespace that loses its parent becomes its child, such as workloads of a killed daemon. So this type does all
// waiting, and os/exec must not be used beside it.
type children struct {
	mu      sync.Mutex // held from fork to registration, so that no exit is missed
	waiting map[int]chan<- syscall.WaitStatus
}

func newChildren() *children { return &children{waiting: map[int]chan<- syscall.WaitStatus{}} }

// start starts a process. done receives its exit status.
func (c *children) start(path string, argv []string, attr *syscall.ProcAttr) (pid int, done <-chan syscall.WaitStatus, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if pid, err = syscall.ForkExec(path, argv, attr); err != nil {
		return 0, nil, err
	}
	ch := make(chan syscall.WaitStatus, 1)
	c.waiting[pid] = ch
	return pid, ch, nil
}

// signal sends a signal to a child or its process group, if the child has not been reaped. So a later process with
// the same pid is safe.
func (c *children) signal(pid int, s syscall.Signal, group bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.waiting[pid]; !ok {
		return syscall.ESRCH
	}
	if group {
		pid = -pid
	}
	return syscall.Kill(pid, s)
}

// run reaps processes until stop is closed.
func (c *children) run(stop <-chan struct{}) {
	ch := make(chan os.Signal, 1)
	signal.Notify(ch, syscall.SIGCHLD)
	defer signal.Stop(ch)
	for {
		c.reap()
		select {
		case <-ch:
		case <-stop:
			return
		}
	}
}

func (c *children) reap() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || pid <= 0 {
			return
		}
		if ch, ok := c.waiting[pid]; ok {
			delete(c.waiting, pid)
			ch <- status // the channel has a buffer
		}
	}
}

// exitCode returns the exit status that a shell would return.
func exitCode(s syscall.WaitStatus) int {
	if s.Signaled() {
		return 128 + int(s.Signal())
	}
	return s.ExitStatus()
}
