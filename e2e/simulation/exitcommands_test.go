package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/stack"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// These are the kinds of commands.
const (
	stackDeploy     = "stack deploy"
	stackRemove     = "stack rm"
	serviceCreate   = "service create"
	serviceUpdate   = "service update"
	serviceScale    = "service scale"
	serviceRollback = "service rollback"
	secretUpdate    = "secret update"
	nodeDrain       = "node drain"
	clientWait      = "client.Wait"
)

// command is one run of a client, without a terminal.
type command struct {
	s          *story
	number     int
	kind, args string
	verify     time.Duration
	run        func(context.Context) error
	goals      []goal
	node       *node // of a drain

	began     time.Duration
	before    *state.State    // at that time
	stored    map[string]bool // the ids of the objects that it has written
	rival     *command        // it ran at the same time
	cancel    context.CancelFunc
	cancelled bool
	timedOut  bool // it was cancelled because it seemed to hang

	hasResolved  bool // its image
	loginRefused bool // it has asked the registry, in vain

	mu     sync.Mutex
	output []string
}

func (c *command) String() string { return fmt.Sprintf("#%d %s %s", c.number, c.kind, c.args) }

func (c *command) print(line string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.output, line) {
		c.output = append(c.output, line)
	}
}

func (c *command) said(text string) bool {
	return slices.ContainsFunc(c.output, func(line string) bool { return strings.Contains(line, text) })
}

func (c *command) ops() ops.Client {
	return ops.Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return c, nil }, Logins: c.login}
}

// login returns the client's expired token. In the other rounds, the stories need none.
func (c *command) login(_ context.Context, registry string) (model.Login, error) {
	if !c.s.loginRefused {
		return model.Login{}, nil
	}
	return model.Login{Registry: registry, Username: "ci", Password: "expired"}, nil
}

func (c *command) waiting() ops.Waiting {
	return ops.Waiting{Verify: c.verify, Show: c.print, End: c.print, Note: c.print}
}

// await waits for a change, whose spec becomes the command's goal.
func (c *command) await(ctx context.Context, changed ops.Change) error {
	spec, err := wire.ServiceSpecFromProto(changed.GetSpec())
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.goals = append(c.goals, c.s.goalOf(spec))
	c.mu.Unlock()
	return c.ops().WaitForService(ctx, changed, c.waiting())
}

func (c *command) deploy(file stackFile) {
	c.kind, c.args = stackDeploy, fmt.Sprint(file)
	for _, r := range c.s.roles {
		c.goals = append(c.goals, goal{role: r, build: build{program: file[r.key]}, slots: r.replicas})
	}
	show := func(service, line string) { c.print(service + ": " + line) }
	c.run = func(ctx context.Context) error {
		plan, err := stack.NewPlan(ctx, c.ops(), c.s.parse(file), stack.Options{Resolve: stack.ResolveAlways})
		if err != nil {
			return err
		}
		return plan.Deploy(ctx, stack.Progress{
			Verify: c.verify, Begin: func(stack.Change) {}, Show: show, End: show, Warn: c.print, Note: c.print,
		})
	}
}

func (c *command) removeStack() {
	c.kind = stackRemove
	c.run = func(ctx context.Context) error {
		how := stack.Removing{Wait: true, Begin: func(stack.Change) {}, Note: c.print}
		_, err := stack.Remove(ctx, c.ops(), stackName, how)
		return err
	}
}

// storeAndAwait sets the command up to store a change of one service, and to wait for it.
func (c *command) storeAndAwait(store func(context.Context) (ops.Change, error)) {
	c.run = func(ctx context.Context) error {
		changed, err := store(ctx)
		if err != nil {
			return err
		}
		return c.await(ctx, changed)
	}
}

// create makes a service with the stack's label, so that later deploys update it.
func (c *command) create(r *role, program string) {
	c.kind, c.args = serviceCreate, r.key+" "+program
	all := c.s.parse(stackFile{r.key: program}).Services
	spec := all[slices.IndexFunc(all, func(s compose.Service) bool { return s.Spec.Name == r.name() })].Spec
	spec.Networks = nil
	c.storeAndAwait(func(ctx context.Context) (ops.Change, error) {
		created, err := c.ops().CreateService(ctx, &spec, func() error {
			_, err := c.ops().PinTask(ctx, &spec.Task, "")
			return err
		})
		return ops.Change{Service: created}, err
	})
}

func (c *command) update(r *role, program string) {
	c.kind, c.args = serviceUpdate, r.key+" "+program
	c.storeAndAwait(func(ctx context.Context) (ops.Change, error) {
		return c.ops().ChangeRelease(ctx, r.name(), func(spec *model.ServiceSpec) error {
			spec.Task.Env = slices.Clone(spec.Task.Env)
			spec.Task.Env[slices.Index(spec.Task.Env, envProgram+buildOf(spec.Task).program)] = envProgram + program
			return nil
		})
	})
}

func (c *command) scale(r *role, replicas uint32) {
	c.kind, c.args = serviceScale, fmt.Sprint(r.key, "=", replicas)
	c.storeAndAwait(func(ctx context.Context) (ops.Change, error) {
		return c.ops().ChangeService(ctx, r.name(), func(spec *model.ServiceSpec) error {
			spec.Replicas = replicas
			return nil
		})
	})
}

func (c *command) rollBack(r *role) {
	c.kind, c.args = serviceRollback, r.key
	c.storeAndAwait(func(ctx context.Context) (ops.Change, error) { return c.ops().RollBackService(ctx, r.name()) })
}

func (c *command) putSecret() {
	c.kind = secretUpdate
	c.run = func(ctx context.Context) error {
		put := ops.SecretPut{Kind: model.KindSecret, Name: secretName, Data: fmt.Append(nil, c.number)}
		stored, err := c.ops().PutSecret(ctx, put)
		if err != nil {
			return err
		}
		var wg sync.WaitGroup
		errs := make([]error, len(stored.Updated))
		for i, changed := range stored.Updated {
			wg.Go(func() { errs[i] = c.await(ctx, changed) })
		}
		wg.Wait()
		return errors.Join(errs...)
	}
}

func (c *command) drain(n *node) {
	c.kind, c.args, c.node = nodeDrain, n.name, n
	c.run = func(ctx context.Context) error {
		preview, err := c.ops().PreviewDrain(ctx, n.name)
		if err != nil {
			return err
		}
		err = c.ops().ChangeNode(ctx, n.name, func(spec *model.NodeSpec) error {
			spec.Availability = model.AvailabilityDrain
			return nil
		})
		if err != nil {
			return err
		}
		return c.ops().WaitForDrain(ctx, preview, c.waiting())
	}
}

func (c *command) wait(r *role, spec model.ServiceSpec) {
	c.kind, c.args, c.verify = clientWait, r.key, 0
	c.goals = []goal{c.s.goalOf(spec)}
	c.run = func(ctx context.Context) error {
		program := client.Client{ControlClient: pb.NewControlClient(c)}
		_, err := program.Wait(ctx, r.name())
		return err
	}
}
