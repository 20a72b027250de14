package containerd

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path"
	"syscall"

	"github.com/containerd/containerd/api/services/tasks/v1"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

// unknownStatus stands for an exit status that was lost.
const unknownStatus = 255

// Process is a command in a container.
type Process struct {
	engine    *Engine
	container string
	exec      string // empty: the container's own command
	std       *streams
}

// Exec starts another command in the container. Files that are nil are empty. The caller closes the others.
func (k *Container) Exec(x executor.Exec) (*Process, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	settings := *k.settings
	settings.Args, settings.Env = x.Command, environment(x.TTY, settings.Env, x.Env)
	settings.Cwd, settings.Terminal = path.Join("/", cmp.Or(x.Dir, settings.Cwd)), x.TTY
	var err error
	if x.User != "" {
		if settings.User, err = lookUpUser(fmt.Sprintf("/proc/%d/root", k.PID), x.User, k.groups); err != nil {
			return nil, err
		}
	}
	p := &Process{engine: k.engine, container: k.id, exec: rand.Text()}
	if p.std, err = openStreams(k.dir, [3]*os.File{x.Stdin, x.Stdout, x.Stderr}, x.TTY, execIdle); err != nil {
		return nil, err
	}
	settings.ConsoleSize = p.std.size()
	defer cgroup.FreezerOf(k.PID, k.id).Postpone(ctx)() // a frozen runc would block containerd's shim
	err = k.engine.do(ctx, func(c *client) error {
		_, err := c.tasks.Exec(ctx, &tasks.ExecProcessRequest{
			ContainerID: k.id, ExecID: p.exec, Spec: asJSON(runtimeTypes+"Process", settings), Terminal: x.TTY,
			Stdin: p.std.paths[0], Stdout: p.std.paths[1], Stderr: p.std.paths[2],
		})
		if err != nil {
			return err
		}
		return p.start(ctx, c)
	})
	if err == nil {
		return p, nil
	}
	p.std.close()
	go p.forget()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%w: no answer within %s", executor.ErrUnavailable, dialTimeout)
	}
	return nil, runtimeError(err, x.Command)
}

func (p *Process) start(ctx context.Context, c *client) error {
	if _, err := c.tasks.Start(ctx, &tasks.StartRequest{ContainerID: p.container, ExecID: p.exec}); err != nil {
		return err
	}
	p.std.copy()
	if p.std.paths[0] != "" { // containerd holds a writer of its own, with which the input would never end
		_, _ = c.tasks.CloseIO(ctx, &tasks.CloseIORequest{ContainerID: p.container, ExecID: p.exec, Stdin: true})
	}
	return nil
}

// ask sends a request that is answered at once.
func (p *Process) ask(request func(context.Context, tasks.TasksClient) (any, error)) error {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	return p.engine.do(ctx, func(c *client) error {
		_, err := request(ctx, c.tasks)
		return err
	})
}

// Signal sends a signal. It fails if the command has ended.
func (p *Process) Signal(sig syscall.Signal) error {
	return p.ask(func(ctx context.Context, api tasks.TasksClient) (any, error) {
		return api.Kill(ctx, &tasks.KillRequest{ContainerID: p.container, ExecID: p.exec, Signal: uint32(sig)})
	})
}

// Resize passes on the size of the terminal, if there is one.
func (p *Process) Resize() {
	if size := p.std.size(); size != nil {
		_ = p.ask(func(ctx context.Context, api tasks.TasksClient) (any, error) { // the command may have ended
			return api.ResizePty(ctx, &tasks.ResizePtyRequest{
				ContainerID: p.container, ExecID: p.exec, Width: uint32(size.Width), Height: uint32(size.Height),
			})
		})
	}
}

// Wait returns the exit status of a command of Exec.
func (p *Process) Wait() (int, error) {
	code, err := p.status(context.Background())
	go p.forget()
	return code, err
}

// status waits for the exit status and the rest of the output.
func (p *Process) status(ctx context.Context) (int, error) {
	defer p.std.close()
	code := unknownStatus
	err := p.engine.insist(ctx, func(c *client) error {
		ended, err := c.tasks.Wait(ctx, &tasks.WaitRequest{ContainerID: p.container, ExecID: p.exec})
		if err == nil {
			code = int(ended.GetExitStatus())
		}
		return err
	})
	return code, err
}

// forget deletes containerd's record of a command of Exec. If this fails, the record ends with the container.
func (p *Process) forget() {
	_ = p.ask(func(ctx context.Context, api tasks.TasksClient) (any, error) {
		return api.DeleteProcess(ctx, &tasks.DeleteProcessRequest{ContainerID: p.container, ExecID: p.exec})
	})
}
