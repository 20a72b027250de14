package ops

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/proto/wire"
)

// Kinds are the kinds of objects, in the order in which a name is looked for.
var Kinds = []string{"sandbox", "network", "service", "task", "node"}

// InspectAny returns the first object of any kind that ref names.
func (c Client) InspectAny(ctx context.Context, ref string, verbose bool) (any, error) {
	kinds := Kinds
	if c.Remote != nil { // a manager elsewhere shows no sandboxes
		kinds = kinds[1:]
	}
	for _, kind := range kinds {
		obj, err := c.Inspect(ctx, kind, ref, verbose)
		if wire.ErrorInfoOf(err).Reason == wire.ReasonLocked {
			return nil, err
		}
		if kind != "sandbox" && status.Code(err) == codes.FailedPrecondition { // this node is no manager
			return nil, fmt.Errorf("no container of this node and no network %q: "+
				"`swarmnet ps -a` and `swarmnet network ls` list them", ref)
		}
		if !IsNotFound(err) {
			return obj, err
		}
	}
	return nil, fmt.Errorf("no container of this node and no network, service, task or node %q", ref)
}

// Inspect returns the object of one of Kinds. verbose is for NetworkDetail.
func (c Client) Inspect(ctx context.Context, kind, ref string, verbose bool) (any, error) {
	switch kind {
	case "network":
		n, err := c.Network(ctx, ref)
		if err != nil {
			return nil, err
		}
		return c.InspectNetwork(ctx, n, verbose)
	case "service":
		return c.Service(ctx, ref)
	case "task":
		return c.Task(ctx, ref)
	case "node":
		return c.InspectNode(ctx, ref)
	}
	s, _, err := c.Sandbox(ctx, ref)
	return s, err
}
