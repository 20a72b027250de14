package cgroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const lockTimeout = 3 * time.Second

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
	for { // version 1 may miss a process, so the request is repeated
		err := f.set("FROZEN", "1")
		state := read(f.Path, f.byVersion("freezer.state", "cgroup.events"))
		if err != nil || strings.Contains(state, f.byVersion("FROZEN", "frozen 1")) {
			return err
		}
		if !wake.Sleep(ctx, 10*time.Millisecond) {
			return cmp.Or(f.Thaw(), errors.New("one of its processes is stuck in the kernel"))
		}
	}
}

// Postpone makes Freeze wait, in any process, until done is called or lockTimeout has passed.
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
