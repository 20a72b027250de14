package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/model"
)

// Container is one run of a container. Its output, its signals and the notice of its end work while containerd is away.
type Container struct {
	PID int
	// These are of the image. Check has the task's changes, and is nil if there is none or it is turned off.
	StopSignal string
	Check      *model.HealthCheck
	CheckTimes model.ImageCheck
	*lists

	engine     *Engine
	id, cgroup string
	dir        string // see Spec
	settings   *specs.Process
	main       *Process
	handle     pidfd
	group      *shimGroup // nil: it is no member of one
}

// lists are apart, so that a Container stays comparable.
type lists struct {
	Exposed  []uint16 // TCP ports of the image
	Suspects executor.Suspects
	groups   []string
	hiding   []string // targets of bind mounts over files of the image
}

// Start starts a container with these standard files. The caller closes them.
func Start(s Spec, files [3]*os.File) (*Container, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	deadline := time.AfterFunc(callTimeout, cancel)
	defer deadline.Stop()
	progress := func() {
		deadline.Reset(callTimeout)
		if s.Progress != nil {
			s.Progress()
		}
	}
	k := &Container{engine: New(s.Engine), id: string(s.Task.ID), cgroup: s.cgroup(), dir: s.Dir, lists: new(lists)}
	k.engine.revoked = s.Revoked
	defer k.engine.Close() // most containers need no connection before their end
	network, err := netns.OpenOrCurrent(s.Task.NetnsPath)
	if err != nil {
		return nil, err
	}
	defer network.Close()
	if s.Task.NetnsPath, err = linkTo(s.Dir, network.FD()); err != nil { // containerd may not see our mounts
		return nil, err
	}
	defer os.Remove(s.Task.NetnsPath)
	std, err := openStreams(s.Dir, files, s.Task.TTY, mainIdle)
	if err != nil {
		return nil, err
	}
	k.main = &Process{engine: k.engine, container: k.id, std: std}
	reachedRunc := false
	err = k.engine.insist(ctx, func(c *client) error {
		k.leaveGroup() // of an earlier try
		p, err := k.prepare(ctx, c, s, progress)
		if err != nil {
			return err
		}
		reachedRunc = true
		if err := k.createTask(ctx, c, p, s.Shim); err != nil {
			return err
		}
		k.handle, err = openPidfd(k.PID, k.id)
		return err
	})
	if err == nil { // this is not repeated, because the command must not run twice
		k.Suspects = k.inspect(s)
		err = k.engine.do(ctx, func(c *client) error { return k.main.start(ctx, c) })
	}
	if err == nil {
		return k, nil
	}
	_ = k.Signal(syscall.SIGKILL) // if it was created
	k.leaveGroup()
	k.handle.Close()
	std.close()
	if ctx.Err() != nil {
		return nil, errStuck
	}
	if reachedRunc {
		err = runtimeError(err, k.settings.Args)
	}
	err = k.withHidingMount(s, err)
	if reachedRunc {
		err = blame.IfFull(s.Dir, err)
	}
	return nil, err
}

// createTask has runc create the container's process: in a group if possible, otherwise with a shim of its own.
func (k *Container) createTask(ctx context.Context, c *client, p prepared, shim *SharedShim) error {
	create := func() error {
		std := k.main.std
		made, err := c.tasks.Create(ctx, &tasks.CreateTaskRequest{
			ContainerID: k.id, Rootfs: p.mounts, Terminal: std.tty, Options: k.engine.taskOptions(),
			Stdin: std.paths[0], Stdout: std.paths[1], Stderr: std.paths[2],
		})
		k.PID = int(made.GetPid())
		return err
	}
	began := time.Now()
	for group := p.group; group != nil; {
		switch err := group.join(create, k.abortCreation); {
		case err == nil:
			k.group = group
			return nil
		case errors.Is(err, errGroupClosed) && time.Since(began) < regroupLimit:
			group = shim.openGroup(c.pid)
			p.spec.Annotations[groupAnnotation] = group.name
		case errors.Is(err, errGroupClosed), errors.Is(err, errExpelled):
			if err := c.endRun(ctx, k.id); err != nil {
				return err
			}
			group = nil
			delete(p.spec.Annotations, groupAnnotation)
		default:
			return err
		}
		if err := c.updateSpec(ctx, k.id, p.spec); err != nil {
			return err
		}
	}
	return create()
}

// abortCreation kills the process that runc is setting up. Unlike a cancelled request, this has containerd clean up
// before it answers, so that another try can follow.
func (k *Container) abortCreation() {
	if revoked := k.engine.revoked; revoked != nil && revoked() {
		return
	}
	for _, pid := range cgroup.Everywhere(k.cgroup).Processes() {
		Kill(model.TaskID(k.id), pid)
	}
}

func (k *Container) leaveGroup() {
	if k.group == nil {
		return
	}
	// The shim of 1.6 watches the cgroup until an event finds it empty. After a command that has ended before the watch
	// began, it would keep a thread and one of the host's few inotify instances.
	cgroup.Everywhere(k.cgroup).WakeWatchers()
	k.group.leave()
	k.group = nil
}

// Signal sends a signal to process 1 of the container.
func (k *Container) Signal(sig syscall.Signal) error {
	if sig == syscall.SIGKILL {
		defer cgroup.FreezerOf(k.PID, k.id).Thaw()
	}
	return k.handle.signal(sig)
}

// Resize passes on the size of the terminal, if there is one.
func (k *Container) Resize() { k.main.Resize() }

// Wait returns when the processes of the container have ended.
func (k *Container) Wait() { k.handle.wait() }

// OOMKilled reports whether the kernel has killed one of its processes for lack of memory. It works until Finish.
func (k *Container) OOMKilled() bool { return cgroup.Everywhere(k.cgroup).OOMKilled() }

// Hurry shortens the time for which Finish waits for a containerd that is away. It is for a container that was told to
// stop: its exit status decides nothing, and the host may be shutting down.
func (k *Container) Hurry() { k.engine.hurried.Store(true) }

// Finish returns the exit status after Wait, when all output has been passed on. The container's files stay.
func (k *Container) Finish() (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	go k.spareTheWait(ctx, cancel)
	code, err := k.main.status(ctx)
	k.leaveGroup()
	_ = k.engine.do(ctx, func(c *client) error { return c.endRun(ctx, k.id) }) // otherwise Remove or the next run does
	if err == nil {
		return code, nil
	}
	if code, ok := k.handle.exitCode(); ok {
		return code, nil
	}
	return unknownStatus, fmt.Errorf("its exit status is unknown: %w", err)
}

// Close releases the files of a container after Finish.
func (k *Container) Close() {
	k.engine.Close()
	k.handle.Close()
}
