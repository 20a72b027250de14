package cgroup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const (
	lockTimeout = 3 * time.Second
	freezePoll  = 10 * time.Millisecond
	// firstAttempt is how long Freeze waits on version 1 before it tries anew. Later attempts are longer, for processes
	// that wait for a slow disk.
	firstAttempt = 50 * time.Millisecond
)

// Freezer is the cgroup that can freeze a container. The zero value is none.
type Freezer Dir

// FreezerOf returns the group with a name that contains a process. So a reused process id finds none.
func FreezerOf(pid int, name string) Freezer {
	v2 := exists(mountPoint, "cgroup.controllers")
	controller := "freezer"
	if v2 {
		controller = ""
	}
	for line := range strings.SplitSeq(read(fmt.Sprint("/proc/", pid), "cgroup"), "\n") {
		_, path, _ := strings.Cut(line, ":"+controller+":")
		if parent, _, ok := strings.Cut(path+"/", "/"+name+"/"); ok {
			return Freezer{Path: filepath.Join(mountPoint, controller, parent, name), V2: v2}
		}
	}
	return Freezer{}
}

// Paused reports whether the group is frozen, or about to be.
func (f Freezer) Paused() bool {
	return f.Path != "" && read(f.Path, f.byVersion("freezer.self_freezing", "cgroup.freeze")) == "1\n"
}

// Freeze returns when all processes have stopped. If ctx ends before, they continue.
func (f Freezer) Freeze(ctx context.Context) error {
	if f.Path == "" {
		return errors.New("it has no cgroup with a freezer")
	}
	defer f.lock(ctx, unix.LOCK_EX)()
	// On version 1, a process may wait for another that is already frozen, as execve does for the other threads. Only a
	// short thaw lets it continue.
	for patience := firstAttempt; ; patience += patience / 2 {
		attempt, cancel := ctx, func() {}
		if !f.V2 {
			attempt, cancel = context.WithTimeout(ctx, patience)
		}
		frozen, err := f.awaitFrozen(attempt)
		cancel()
		if err != nil || frozen {
			return err
		}
		if err := f.Thaw(); err != nil {
			return err
		}
		if !wake.Sleep(ctx, freezePoll) {
			return errors.New("one of its processes is stuck in the kernel")
		}
	}
}

// awaitFrozen freezes the group, and reports whether all processes have stopped before ctx has ended.
func (f Freezer) awaitFrozen(ctx context.Context) (bool, error) {
	for { // version 1 may miss a process, so the request is repeated
		if err := f.set("FROZEN", "1"); err != nil {
			return false, err
		}
		state := read(f.Path, f.byVersion("freezer.state", "cgroup.events"))
		if strings.Contains(state, f.byVersion("FROZEN", "frozen 1")) {
			return true, nil
		}
		if !wake.Sleep(ctx, freezePoll) {
			return false, nil
		}
	}
}

// Postpone waits for a Freeze that is in progress, and makes the next Freeze wait until done is called. This works
// across processes, and each wait ends after lockTimeout.
func (f Freezer) Postpone(ctx context.Context) (done func()) { return f.lock(ctx, unix.LOCK_SH) }

// lock locks the group's directory. It gives up after lockTimeout, because the holder may be stuck.
func (f Freezer) lock(ctx context.Context, how int) (unlock func()) {
	dir, err := unix.Open(f.Path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil { // then nothing can be frozen
		return func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	for unix.Flock(dir, how|unix.LOCK_NB) == unix.EWOULDBLOCK {
		if !wake.Sleep(ctx, time.Millisecond) {
			break
		}
	}
	return func() { unix.Close(dir) }
}

// Thaw lets the processes continue. On version 1, not even SIGKILL takes effect before that.
func (f Freezer) Thaw() error {
	if !f.Paused() {
		return nil
	}
	return f.set("THAWED", "0")
}

func (f Freezer) set(v1, v2 string) error {
	return write(f.Path, f.byVersion("freezer.state", "cgroup.freeze"), f.byVersion(v1, v2))
}

func (f Freezer) byVersion(v1, v2 string) string {
	if f.V2 {
		return v2
	}
	return v1
}
