package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// RunOptions say how a run differs from the tasks of its service.
type RunOptions struct {
	Command    []string
	Entrypoint []string // nil: the service's
	Env        []string // KEY=VALUE
	Stdin, TTY bool
	Attached   bool
}

// RunSpec returns the spec of a new run of a service. It has nothing by which clients, proxies or deploys find the
// service's tasks.
func RunSpec(s model.Service, o RunOptions) model.ServiceSpec {
	const maxName = 63
	suffix := "-run-" + model.NewID()[:8]
	run := model.DefaultServiceSpec()
	run.Name = s.Spec.Name[:min(len(s.Spec.Name), maxName-len(suffix))] + suffix
	run.Mode, run.Replicas, run.EndpointMode = model.ReplicatedJob, 1, model.EndpointDNSRR
	run.AllowFrom, run.AllowTo = s.Spec.AllowFrom, s.Spec.AllowTo
	for _, n := range s.Spec.Networks {
		run.Networks = append(run.Networks, model.NetworkAttachment{Network: n.Network})
	}
	for _, m := range s.Spec.Task.Mounts {
		if m.BindsDockerSocket() && m.DockerAPI != model.DockerSocketFull { // that is the default
			run.Labels = map[string]string{model.LabelDockerSocket: cmp.Or(m.DockerAPI, model.DockerSocketHost)}
		}
	}
	run.Task = o.task(s.Spec.Task)
	run.Task.RunOf = &model.RunOf{Service: s.ID, Name: s.Spec.Name, Labels: s.Spec.Labels, Attached: o.Attached}
	return run
}

func (o RunOptions) task(t model.TaskSpec) model.TaskSpec {
	t.Hostname, t.Labels = "", nil
	t.Health, t.ReportUnhealthy = nil, false
	t.Restart = model.RestartPolicy{Condition: model.RestartNone}
	t.Stdin, t.TTY = o.Stdin, o.TTY
	t.Env = append(slices.DeleteFunc(slices.Clone(t.Env), o.sets), o.Env...)
	if t.Container == nil {
		t.Command = o.Command
		return t
	}
	c := *t.Container
	c.Args, c.Check = o.Command, model.ImageCheck{Off: true}
	c.UnsetEnv = slices.DeleteFunc(slices.Clone(c.UnsetEnv), o.sets)
	if o.Entrypoint != nil {
		c.Entrypoint = o.Entrypoint
	}
	t.Container = &c
	return t
}

// sets reports whether Env has a variable, which is given as KEY or KEY=VALUE.
func (o RunOptions) sets(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return slices.ContainsFunc(o.Env, func(own string) bool { return strings.HasPrefix(own, name+"=") })
}

// CreateRun stores a result of RunSpec.
func (c Client) CreateRun(ctx context.Context, spec model.ServiceSpec) error {
	control, err := c.control(ctx)
	if err != nil {
		return err
	}
	named := wire.WithRequestID(ctx) // a repeat then finds the run that the first request has stored
	req := &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(spec)}
	_, err = repeat(ctx, c, isUnanswered, func() (*pb.Service, error) { return control.CreateService(named, req) })
	if isUnanswered(err) && !spec.Task.RunOf.Attached {
		return fmt.Errorf("%s; the command may still run: see `swarmnet service ps %s`", Message(err), spec.Name)
	}
	return err
}

// AwaitRun returns the task of a run as soon as it has ended, or is as wanted.
func (c Client) AwaitRun(ctx context.Context, run string, wanted func(model.Task) bool) (model.Task, error) {
	for pause := 20 * time.Millisecond; ; pause = min(pause*5/4, time.Second/2) {
		tasks, err := c.PollTasks(ctx, TaskSource{Service: run})
		if err != nil {
			return model.Task{}, err
		}
		if len(tasks) > 0 && (tasks[0].Status.State.Terminal() || wanted(tasks[0])) {
			return tasks[0], nil
		}
		if !wake.Sleep(ctx, pause) {
			return model.Task{}, ctx.Err()
		}
	}
}

// PrepareRun returns the task of a run as soon as it waits for its client, or has ended. It passes each obstacle to
// note, and gives up if obstacles last.
func (c Client) PrepareRun(ctx context.Context, run string, note func(string)) (model.Task, error) {
	var noted string
	var stuck error
	lastFree := time.Now()
	t, err := c.AwaitRun(ctx, run, func(t model.Task) bool {
		if t.Status.Cause.Code == model.CauseAwaitsClient {
			return true
		}
		line := c.obstacleOfRun(ctx, t)
		if line == "" {
			lastFree = time.Now()
		} else if time.Since(lastFree) > leastPatience {
			stuck = errors.New(line)
		}
		if line == "" && t.Status.Cause.Code == model.CausePulling {
			line = "pulling the image"
		}
		if line != "" && line != noted {
			noted = line
			note(line)
		}
		return stuck != nil
	})
	return t, cmp.Or(err, stuck)
}

func (c Client) obstacleOfRun(ctx context.Context, t model.Task) string {
	if t.Status.HeldUp() {
		return t.Status.Message
	}
	control, err := c.control(ctx)
	if err != nil || t.Node == "" {
		return ""
	}
	node, _ := control.GetNode(ctx, &pb.ObjectRef{Ref: string(t.Node)}) // the next poll reports lost managers
	if node.GetStatus().GetState() == pb.NodeState_NODE_STATE_DOWN {
		return "its node is down"
	}
	return ""
}

// RemoveRun removes a run, unless it is gone.
func (c Client) RemoveRun(ctx context.Context, run string) error {
	control, err := c.control(ctx)
	if err != nil {
		return err
	}
	_, err = repeat(ctx, c, isUnanswered, func() (*pb.RemoveServiceResponse, error) {
		return control.RemoveService(ctx, &pb.ObjectRef{Ref: run})
	})
	if IsNotFound(err) {
		return nil
	}
	return err
}
