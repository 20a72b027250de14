package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// period is the time to which a CPU quota refers, in microseconds. It is the kernel's default.
const period = 100_000

// parents keeps Prune from removing a parent in which Create is about to make a group.
var parents sync.Mutex

// Task returns the group of a task below g, or an error if it could not enforce the limits. It creates nothing.
func (g Group) Task(id model.TaskID, l model.Limits) (Group, error) {
	missing, cure := g.Missing()
	for _, c := range l.Controllers() {
		if slices.Contains(missing, c) {
			return nil, fmt.Errorf("this node cannot limit %s: %s", c, cure)
		}
	}
	// A new cpu group may not have real-time threads, so only a limit is worth one.
	return slices.DeleteFunc(g.child(string(id)), func(d Dir) bool {
		return l.NanoCPUs == 0 && !d.V2 && slices.Equal(d.Controllers, []string{"cpu"})
	}), nil
}

// Create creates the group of a task and its parent if they are missing, and sets the limits.
func (g Group) Create(l model.Limits) error {
	parents.Lock()
	defer parents.Unlock()
	for _, d := range g {
		parent := filepath.Dir(d.Path)
		if err := mkdir(parent); err != nil {
			return err
		}
		needed := slices.DeleteFunc(l.Controllers(), func(c string) bool { return !slices.Contains(d.Controllers, c) })
		if d.V2 && len(needed) > 0 {
			if err := enable(parent, needed); err != nil {
				return err
			}
		}
		if err := mkdir(d.Path); err != nil {
			return err
		}
		for _, c := range needed {
			if err := d.limit(c, l); err != nil {
				return err
			}
		}
	}
	return nil
}

// mkdir creates a cgroup that every user can read whatever the umask is, because runtimes look their limits up.
func mkdir(path string) error {
	if err := os.Mkdir(path, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return os.Chmod(path, 0o755)
}

func (d Dir) limit(controller string, l model.Limits) error {
	quota := l.NanoCPUs / (1e9 / period)
	switch {
	case controller == "pids":
		return write(d.Path, "pids.max", l.Pids)
	case controller == "cpu" && d.V2:
		return write(d.Path, "cpu.max", fmt.Sprint(quota, period))
	case controller == "cpu":
		return write(d.Path, "cpu.cfs_quota_us", quota)
	}
	memory, swap, swapLimit := "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", l.MemoryBytes
	if d.V2 {
		memory, swap, swapLimit = "memory.max", "memory.swap.max", 0
	}
	if err := write(d.Path, memory, l.MemoryBytes); err != nil || !exists(d.Path, swap) {
		return err
	}
	return write(d.Path, swap, swapLimit)
}

// Join moves the caller into the group. The caller must be locked to its thread, because version 1 moves only that
// thread. This spares it a global lock of the kernel.
func (g Group) Join() error {
	for _, d := range g {
		file := "tasks"
		if d.V2 {
			file = "cgroup.procs"
		}
		if err := write(d.Path, file, 0); err != nil {
			return err
		}
	}
	return nil
}

// ForkExec is syscall.ForkExec into a task's group without limits. The caller must be in the daemon's cgroup. On
// version 1, its thread joins the group for the moment of the fork.
func (g Group) ForkExec(path string, argv []string, attr *syscall.ProcAttr) (int, error) {
	if len(g) == 1 && g[0].V2 {
		fd, err := unix.Open(g[0].Path, unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return 0, err
		}
		defer unix.Close(fd)
		attr.Sys.UseCgroupFD, attr.Sys.CgroupFD = true, fd
		return syscall.ForkExec(path, argv, attr)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer g.child("../..").Join() //nolint:errcheck // a thread that stays only delays the group's removal
	if err := g.Join(); err != nil {
		return 0, err
	}
	return syscall.ForkExec(path, argv, attr)
}

// OOMKilled reports whether the kernel has killed a process of the group for lack of memory.
func (g Group) OOMKilled() bool {
	for _, d := range g {
		for line := range strings.Lines(read(d.Path, "memory.events") + read(d.Path, "memory.oom_control")) {
			if count, ok := strings.CutPrefix(line, "oom_kill "); ok && count != "0\n" {
				return true
			}
		}
	}
	return false
}

// Remove removes the group and all below it. Its processes must have been killed.
func (g Group) Remove() error {
	var errs []error
	for _, d := range g {
		errs = append(errs, remove(d.Path))
	}
	return errors.Join(errs...)
}

func remove(path string) error {
	for _, child := range children(path) {
		if err := remove(child); err != nil {
			return err
		}
	}
	if err := whileBusy(func() error { return unix.Rmdir(path) }); err != nil && exists(path, ".") {
		return fmt.Errorf("cannot remove cgroup %s: %w", path, err)
	}
	return nil
}

// Prune removes the parent of a task's group unless it has other tasks.
func (g Group) Prune() {
	parents.Lock()
	defer parents.Unlock()
	for _, d := range g {
		_ = unix.Rmdir(filepath.Dir(d.Path))
	}
}

func children(path string) []string {
	entries, _ := os.ReadDir(path)
	var out []string
	for _, e := range entries {
		if e.IsDir() {
			out = append(out, filepath.Join(path, e.Name()))
		}
	}
	return out
}

// whileBusy repeats try for up to eight seconds while it returns EBUSY. A process needs a moment to leave its cgroup.
func whileBusy(try func() error) error {
	for wait := time.Millisecond; ; wait *= 2 {
		if err := try(); !errors.Is(err, unix.EBUSY) || wait > 5*time.Second {
			return err
		}
		time.Sleep(wait)
	}
}
