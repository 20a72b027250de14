package ops

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// programTimeout is a node's time to look for a program.
const programTimeout = 10 * time.Second

// LacksProgram reports whether the node says that it has no such program for a task with these settings.
func (c Client) LacksProgram(ctx context.Context, name string, t swarmnet.TaskSpec) bool {
	local, err := c.Local(ctx)
	if err != nil {
		return false
	}
	found, err := local.FindProgram(ctx, programRequest(name, t))
	return err == nil && found.GetMissing()
}

// NodesLackProgram asks the active nodes that meet a task's constraints whether they lack a program.
func (c Client) NodesLackProgram(ctx context.Context, name string, t swarmnet.TaskSpec) ([]Answer[bool], error) {
	matches := t.Placement.Matcher()
	concerned := func(n Node) bool { return n.Spec.Availability == swarmnet.AvailabilityActive && matches(n.Node) }
	return askNodes(ctx, c, concerned, programTimeout, func(ctx context.Context, api nodeAPI) (bool, error) {
		found, err := api.FindProgram(ctx, programRequest(name, t))
		return found.GetMissing(), err
	})
}

// programRequest omits the other variables and mounts, because they may have passwords.
func programRequest(name string, t swarmnet.TaskSpec) *pb.FindProgramRequest {
	otherVariable := func(v string) bool { return !strings.HasPrefix(v, "PATH=") }
	otherMount := func(m swarmnet.Mount) bool { return m.Type != swarmnet.MountBind }
	task := swarmnet.TaskSpec{Command: []string{name}, Dir: t.Dir, Secrets: t.Secrets}
	task.Env = slices.DeleteFunc(slices.Clone(t.Env), otherVariable)
	task.Mounts = slices.DeleteFunc(slices.Clone(t.Mounts), otherMount)
	return &pb.FindProgramRequest{Task: wire.TaskSpecToProto(task)}
}
