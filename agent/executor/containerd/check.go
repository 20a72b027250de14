package containerd

import (
	"context"
	"crypto/rand"
	"path"
	"strings"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/procfs"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
)

// missingCommand is the command of an empty container. runc looks for it last, so an error with its name is a success.
const missingCommand = "/swarmnet-runtime-check"

// CheckRuntime returns nil if containerd, its snapshotter, its shim and runc can create a container. It needs no image
// and runs no command. The cause of an error is one of the node's.
func (e *Engine) CheckRuntime(ctx context.Context) error {
	if err := e.ping(ctx); err != nil {
		return err
	}
	ctx, cancel := hang.WithIdleTimeout(ctx, silenceLimit, procfs.WatchBusy(), errTestHangs)
	defer cancel()
	err := e.tryRuntime(ctx)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.known) == 0 {
		cgroup.Everywhere(e.Cgroup).RemoveEmpty()
	}
	return blame.Runtime(err)
}

// tryRuntime creates and deletes an empty container. After a crash, that is removed like one of an unknown task.
func (e *Engine) tryRuntime(ctx context.Context) error {
	id := model.DeriveID(rand.Text())
	return e.do(ctx, func(c *client) error {
		snapshotter, _, err := c.snapshotter(ctx, tree{})
		if err != nil {
			return err
		}
		b := base{Snapshotter: snapshotter}
		record := e.record(id, b, emptySpec(path.Join(e.Cgroup, id)))
		if _, err := c.containers.Create(ctx, &containers.CreateContainerRequest{Container: record}); err != nil {
			return err
		}
		defer e.discard(ctx, c, id)
		mounts, err := c.files(ctx, id, b)
		if err != nil {
			return err
		}
		_, err = c.tasks.Create(ctx,
			&tasks.CreateTaskRequest{ContainerID: id, Rootfs: mounts, Options: e.taskOptions()})
		if err != nil && strings.Contains(err.Error(), missingCommand) {
			return nil
		}
		return err
	})
}

// discard deletes the container of tryRuntime, or leaves that to the caller of Tasks.
func (e *Engine) discard(ctx context.Context, c *client, id string) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	err := c.endRun(ctx, id)
	if err == nil {
		_, err = c.containers.Delete(ctx, &containers.DeleteContainerRequest{ID: id})
	}
	if err != nil {
		e.Expect(model.TaskID(id))
	}
}

func emptySpec(cgroupPath string) *specs.Spec {
	return &specs.Spec{
		Version: "1.0.2", Root: &specs.Root{Path: "rootfs"},
		Process: &specs.Process{Args: []string{missingCommand}, Cwd: "/", Capabilities: &specs.LinuxCapabilities{}},
		Mounts: []specs.Mount{
			{Type: "proc", Source: "proc", Destination: "/proc", Options: []string{"nosuid", "noexec", "nodev"}},
			{Type: "tmpfs", Source: "tmpfs", Destination: "/dev"},
		},
		Linux: &specs.Linux{
			CgroupsPath: cgroupPath, Resources: resources(model.Limits{}),
			Namespaces: []specs.LinuxNamespace{{Type: specs.PIDNamespace}, {Type: specs.MountNamespace}},
		},
	}
}
