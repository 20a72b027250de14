package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/tasks/v1"
	"google.golang.org/grpc/codes"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// eachContainer visits the containers of this daemon. They come as a stream, because one message cannot hold many.
func (e *Engine) eachContainer(ctx context.Context, c *client, visit func(*containers.Container)) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	filter := fmt.Sprintf("labels.%q==%q", ownerLabel, e.owner())
	stream, err := c.containers.ListStream(ctx, &containers.ListContainersRequest{Filters: []string{filter}})
	for err == nil {
		var m *containers.ListContainerMessage
		if m, err = stream.Recv(); err == nil {
			visit(m.GetContainer())
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// Remove removes the container of a task, if it has one. containerd then collects its files. If containerd is away, the
// container stays, and Tasks returns it later. e may be nil.
func (e *Engine) Remove(ctx context.Context, id model.TaskID) error {
	if e == nil || !e.expected(id) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	unlock, err := e.LockFiles(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	err = e.do(ctx, func(c *client) error {
		if err := c.endRun(ctx, string(id)); err != nil {
			return err
		}
		if err := e.removeFiles(id); err != nil {
			return err
		}
		_, err := c.containers.Delete(ctx, &containers.DeleteContainerRequest{ID: string(id)})
		return unless(codes.NotFound, err)
	})
	if err != nil && !errors.Is(err, executor.ErrUnavailable) {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if err != nil {
		e.listed = nil
		return nil
	}
	wake.Up(e.removed)
	delete(e.known, id)
	if len(e.known) == 0 {
		cgroup.Everywhere(e.Cgroup).RemoveEmpty()
	}
	return nil
}

// Removed returns a channel that gets a value after containers have been removed.
func (e *Engine) Removed() <-chan struct{} { return e.removed }

// endRun kills the processes of a container, if it has any, and deletes containerd's record of that run.
func (c *client) endRun(ctx context.Context, id string) error {
	_, err := c.tasks.Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: id})
	if unless(codes.NotFound, err) == nil {
		return nil
	}
	// The last call fails if these have not worked.
	_, _ = c.tasks.Kill(ctx, &tasks.KillRequest{ContainerID: id, Signal: uint32(syscall.SIGKILL)})
	_, _ = c.tasks.Wait(ctx, &tasks.WaitRequest{ContainerID: id})
	_, err = c.tasks.Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: id})
	return unless(codes.NotFound, err)
}

// WasUsed reports whether containers that have run since the boot are left. It does not need containerd.
func (cfg Config) WasUsed() bool { return len(cgroup.Everywhere(cfg.Cgroup)) > 0 }
