package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// underWay is like active, but includes a start that has been requested. Docker has no such state: its requests wait
// until a start is over.
func (b box) underWay() bool {
	starting := b.Service == "" && b.State == model.SandboxCreated && b.Status.State >= model.TaskAssigned
	return starting || b.Active()
}

func (c *call) startContainer(api nodeAPI, b box) error {
	if err := b.mustNotBePaused(); err != nil {
		return err
	}
	if err := c.configureBuilder(api, b); err != nil {
		return err
	}
	_, err := api.StartSandbox(c.ctx, b.ref())
	if status.Code(err) == codes.FailedPrecondition && b.Spec.AutoRemove && !b.Active() {
		// The client waits for the removal.
		_, _ = api.RemoveSandbox(context.WithoutCancel(c.ctx), &pb.RemoveSandboxRequest{Ref: string(b.ID)})
	}
	if err != nil {
		return startFailure(b, err)
	}
	return c.changed(!b.Active())
}

// startFailure adds the words from which the docker CLI takes its exit status, 127 or 126.
func startFailure(b box, err error) error {
	switch text := ops.Message(err); {
	case status.Code(err) != codes.FailedPrecondition || b.Service != "":
		return err
	case wire.CauseOf(err) == model.CauseNotFound:
		return invalid("%s (executable file not found)", text)
	case wire.CauseOf(err) == model.CauseNotExecutable:
		return invalid("%s", text)
	default:
		return fail(http.StatusInternalServerError, "%s", text)
	}
}

func (c *call) changed(changed bool) error {
	if !changed {
		return c.reply(http.StatusNotModified, nil)
	}
	return c.reply(http.StatusNoContent, nil)
}

func (c *call) signal() (string, error) {
	name, err := parse.Signal("signal", c.query("signal"))
	if err != nil {
		return "", invalid("invalid signal: %s", c.query("signal"))
	}
	return name, nil
}

func (c *call) stopRequest(b box) (req *pb.StopSandboxRequest, err error) {
	req = &pb.StopSandboxRequest{Ref: string(b.ID), AllowTask: true}
	if text := c.query("t"); text != "" {
		seconds, err := strconv.Atoi(text)
		if err != nil {
			return nil, invalid("t: %q is not a number of seconds", text)
		}
		req.Grace = durationpb.New(dockerspec.StopTimeout(seconds))
	}
	req.Signal, err = c.signal()
	return req, err
}

func (c *call) stopContainer(api nodeAPI, b box) error {
	req, err := c.stopRequest(b)
	if err != nil {
		return err
	}
	after, err := api.StopSandbox(c.ctx, req)
	if err != nil && !ops.IsNotFound(err) { // AutoRemove may be faster
		return err
	}
	startedMeanwhile := after.GetFinished() != nil && after.GetFinished().AsTime().After(b.Finished)
	return c.changed(b.underWay() || startedMeanwhile)
}

// restartContainer only stops a task, if its service will start another.
func (c *call) restartContainer(api nodeAPI, b box) error {
	if b.Service != "" && b.Active() && b.Spec.Task.Restart.Condition != model.RestartNone {
		return c.stopContainer(api, b)
	}
	req, err := c.stopRequest(b)
	if err != nil {
		return err
	}
	if _, err := api.RestartSandbox(c.ctx, req); err != nil {
		return startFailure(b, err)
	}
	return c.changed(true)
}

// killContainer sends a signal. After SIGKILL it waits for the end.
func (c *call) killContainer(api nodeAPI, b box) error {
	name, err := c.signal()
	if err != nil {
		return err
	}
	if !b.underWay() {
		return b.mustRun()
	}
	name = cmp.Or(name, "SIGKILL")
	_, err = api.SignalSandbox(c.ctx, &pb.SignalSandboxRequest{Ref: string(b.ID), Signal: name})
	if err == nil && name == "SIGKILL" && b.Service == "" {
		_, err = api.WaitSandbox(c.ctx, b.ref())
	}
	if err != nil && !ops.IsNotFound(err) {
		return conflict(err)
	}
	return c.changed(true)
}

// waitContainer sends its headers when it cannot miss the end any more. Clients start the container only then.
func (c *call) waitContainer(api nodeAPI) error {
	until := container.WaitCondition(cmp.Or(c.query("condition"), string(container.WaitConditionNotRunning)))
	if !slices.Contains([]container.WaitCondition{"not-running", "next-exit", "removed"}, until) {
		return invalid("invalid condition: %q: there are not-running, next-exit and removed", until)
	}
	events, err := accepted(api.Events(c.ctx, &pb.EventsRequest{Containers: true}))
	if err != nil {
		return err
	}
	b, err := c.findBox(api, c.ref())
	if err != nil {
		return err
	}
	w := c.stream("application/json")
	code := b.Status.ExitCode
	over := until == container.WaitConditionNotRunning && !b.underWay()
	if !over {
		code, err = awaitEvent(events, b, until)
	}
	if err == nil && !over {
		err = c.attached.await(c.ctx, b.ID)
	}
	out := container.WaitResponse{StatusCode: int64(code)}
	if err != nil {
		out = container.WaitResponse{StatusCode: -1, Error: &container.WaitExitError{Message: ops.Message(err)}}
	}
	return json.NewEncoder(w).Encode(out)
}

// killed is the exit status of a container that was removed while it ran.
const killed = 137

// awaitEvent returns the exit status from the events, which still have it when the container is gone.
func awaitEvent(events pb.Local_EventsClient, b box, until container.WaitCondition) (code int, _ error) {
	code = b.Status.ExitCode
	if b.underWay() {
		code = killed
	}
	for {
		e, err := events.Recv()
		if err != nil {
			return code, err
		}
		if e.GetId() != string(b.ID) {
			continue
		}
		switch e.GetAction() {
		case "start", "stop": // a removal during the start has only the latter
			code = killed
		case "die":
			code = int(e.GetExitCode())
			if until != container.WaitConditionRemoved {
				return code, nil
			}
		case "remove":
			return code, nil
		}
	}
}
