package dockerapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (c *call) createExec(api nodeAPI, b box) error {
	var req container.ExecCreateRequest
	if _, err := c.decode(&req); err != nil {
		return err
	}
	switch {
	case len(req.Cmd) == 0:
		return invalid("No exec command specified")
	case req.Privileged:
		return invalid("Privileged: swarmnet has no privileged commands: add capabilities to the container")
	case req.DetachKeys != "" && req.Tty && req.AttachStdin:
		return invalid("DetachKeys: swarmnet ends a command when its client leaves, so no keys detach from it")
	}
	if err := cmp.Or(b.mustRun(), b.mustNotBePaused()); err != nil {
		return err
	}
	x, err := api.PrepareExec(c.ctx, &pb.ExecStart{
		Ref: string(b.ID), Command: req.Cmd, Dir: req.WorkingDir, User: req.User, Tty: req.Tty,
		Env:         slices.DeleteFunc(req.Env, func(e string) bool { return !strings.Contains(e, "=") }),
		Interactive: req.AttachStdin, HideStdout: !req.AttachStdout, HideStderr: !req.AttachStderr,
		Size: consoleSize(req.ConsoleSize),
	})
	if err != nil {
		return err
	}
	return c.reply(http.StatusCreated, container.ExecCreateResponse{ID: x.GetId()})
}

func consoleSize(size *[2]uint) *pb.WindowSize {
	if size == nil {
		return nil
	}
	return &pb.WindowSize{Rows: uint32(size[0]), Columns: uint32(size[1])}
}

func (c *call) execFailure(err error) error {
	if ops.IsNotFound(err) {
		return fail(http.StatusNotFound, "No such exec instance: %s", c.ref())
	}
	return conflict(err)
}

func (c *call) startExec(api nodeAPI) error {
	var req container.ExecStartRequest
	if _, err := c.decode(&req); err != nil {
		return err
	}
	x, err := api.GetExec(c.ctx, &pb.ObjectRef{Ref: c.ref()})
	if err != nil {
		return c.execFailure(err)
	}
	if x.GetRunning() || x.GetExit() != nil {
		return fail(http.StatusConflict, "exec %s has been started before", x.GetId())
	}
	start := x.GetStart()
	b, err := c.findBox(api, start.GetRef())
	if err != nil {
		return err
	}
	if err := b.mustRun(); err != nil {
		return err
	}
	start.Size = cmp.Or(consoleSize(req.ConsoleSize), start.GetSize())
	if req.Detach {
		return c.detachExec(api, start)
	}
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	// The client says here whether it expects frames.
	out := output{tty: req.Tty, stdout: !start.GetHideStdout(), stderr: !start.GetHideStderr()}
	t := talk{output: out, cancel: cancel, stdin: start.GetInteractive()}
	conn, in, err := c.hijack(t.contentType(c.minor))
	if err != nil {
		return err
	}
	defer hangUp(conn)
	defer context.AfterFunc(c.ctx, func() { conn.Close() })()
	// The command starts after the headers, so that a proxy does not join them with its output. See awaitRead.
	t.w = conn
	if t.stream, err = openTalk(ctx, api.Exec, start); err != nil {
		_ = t.write(!t.tty, []byte(ops.Message(err)+"\r\n"))
		return nil
	}
	t.run(ctx, in, nil)
	return nil
}

// detachExec runs a command without a client. It ends with its container or with the daemon at the latest.
func (c *call) detachExec(api nodeAPI, start *pb.ExecStart) error {
	start.Interactive = false
	start.Detach = true
	stream, err := openTalk(context.WithoutCancel(c.ctx), api.Exec, start)
	if err != nil {
		return c.execFailure(err)
	}
	done := c.takeRelayed()
	go func() { // an older daemon needs the stream until the command ends
		defer done()
		talk{stream: stream}.copyOutput()
	}()
	return c.reply(http.StatusOK, nil)
}

func (c *call) resizeExec(api nodeAPI) error {
	size, err := c.windowSize()
	if err != nil {
		return err
	}
	if _, err := api.ResizeExec(c.ctx, &pb.ResizeExecRequest{Id: c.ref(), Size: size}); err != nil {
		return c.execFailure(err)
	}
	return c.reply(http.StatusOK, nil)
}

func (c *call) inspectExec(api nodeAPI) error {
	x, err := api.GetExec(c.ctx, &pb.ObjectRef{Ref: c.ref()})
	if err != nil {
		return c.execFailure(err)
	}
	s := x.GetStart()
	out := container.ExecInspectResponse{
		ID: x.GetId(), ContainerID: s.GetRef(), Running: x.GetRunning(), DetachKeys: []byte{},
		OpenStdin: s.GetInteractive(), OpenStdout: !s.GetHideStdout(), OpenStderr: !s.GetHideStderr(),
		ProcessConfig: &container.ExecProcessConfig{
			Tty: s.GetTty(), Entrypoint: s.GetCommand()[0], Arguments: s.GetCommand()[1:], User: s.GetUser(),
			Privileged: new(false),
		},
	}
	if x.GetExit() != nil {
		out.ExitCode = new(int(x.GetExit().GetCode()))
	}
	return c.reply(http.StatusOK, out)
}
