package containerd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types/task"
	"github.com/moby/sys/mountinfo"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// Files gives access to the files of a container, including its mounts.
type Files struct {
	Engine *Engine
	ID     model.TaskID
	Spec   model.TaskSpec
	// Create makes the files from the image if the container has never run.
	Create bool
}

// LockFiles waits until no Files has a stopped container mounted, and prevents that until unlock is called. An overlay
// must not be mounted twice.
func (e *Engine) LockFiles(ctx context.Context, id model.TaskID) (unlock func(), err error) {
	return e.lock(ctx, "files "+string(id))
}

// inside calls use on a thread whose root is the container's. So the kernel keeps every path within the container, even
// if that changes its links meanwhile. use must start no program, and its goroutines must open no file.
func (f Files) inside(ctx context.Context, use func(base) error) error {
	unlock, err := f.Engine.LockFiles(ctx, f.ID)
	if err != nil {
		return err
	}
	unlock = sync.OnceFunc(unlock)
	defer unlock()
	proc, err := os.OpenRoot("/proc")
	if err != nil {
		return err
	}
	defer proc.Close()
	return f.Engine.do(ctx, func(c *client) error {
		b, err := f.base(ctx, c)
		if err != nil {
			return err
		}
		confined := func() error {
			if err := confine(proc); err != nil {
				return fmt.Errorf("cannot enter the container: %v", err)
			}
			return use(b)
		}
		ns, err := c.namespaceIfRunning(ctx, f.ID)
		if err != nil {
			return err
		}
		if ns == nil {
			return f.mounted(ctx, c, b, confined)
		}
		defer ns.Close()
		unlock() // a slow client must not delay a restart
		return netns.WithOwnMounts(ns, confined)
	})
}

func (f Files) base(ctx context.Context, c *client) (base, error) {
	b, exists, err := c.baseFor(ctx, string(f.ID), f.Spec.Image())
	switch {
	case err != nil || exists:
		return b, err
	case !f.Create:
		return b, errors.New("the task has not started, or its files have been removed")
	}
	f.Engine.Expect(f.ID)
	record := f.Engine.record(string(f.ID), b, &specs.Spec{}) // the start sets the spec
	_, err = c.containers.Create(ctx, &containers.CreateContainerRequest{Container: record})
	return b, err
}

// namespaceIfRunning opens the mount namespace of a container. It returns nil only if containerd confirms that the
// container does not run. While its shim is slow, containerd answers "unknown", without a process.
func (c *client) namespaceIfRunning(ctx context.Context, id model.TaskID) (*os.File, error) {
	for began := time.Now(); time.Since(began) < patience; {
		run, err := c.tasks.Get(ctx, &tasks.GetRequest{ContainerID: string(id)})
		if err != nil || run.GetProcess().GetStatus() == task.Status_STOPPED {
			return nil, unless(codes.NotFound, err)
		}
		if ns := mountNamespace(int(run.GetProcess().GetPid()), id); ns != nil {
			return ns, nil
		}
		if !wake.Sleep(ctx, 100*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
	return nil, errors.New("containerd cannot tell whether the container runs: try again later")
}

// mountNamespace opens that of a container's process. It returns nil if the process has ended.
func mountNamespace(pid int, id model.TaskID) *os.File {
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil {
		return nil
	}
	p, err := openPidfd(pid, string(id))
	if err != nil {
		ns.Close()
		return nil
	}
	p.Close()
	return ns
}

// confine removes the ways out of the calling thread's root: devices, and the links of proc(5), which ignore a root.
func confine(proc *os.Root) error {
	_ = setRecursively("/", unix.MOUNT_ATTR_NODEV)
	for {
		table, err := proc.ReadFile("thread-self/mountinfo")
		if err != nil {
			return err
		}
		found, err := mountinfo.GetMountsFromReader(bytes.NewReader(table), mountinfo.FSTypeFilter("proc"))
		if err != nil {
			return err
		}
		detach := func(m *mountinfo.Info) bool { return unix.Unmount(m.Mountpoint, unix.MNT_DETACH) == nil }
		if !slices.ContainsFunc(found, detach) { // any others are hidden by later mounts
			return nil
		}
	}
}

// setRecursively sets an attribute of a mount and of those below it. It fails before Linux 5.12.
func setRecursively(point string, attribute uint64) error {
	return unix.MountSetattr(unix.AT_FDCWD, point, unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: attribute})
}
