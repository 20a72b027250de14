package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// objectKinds are the values of inspect --type, in the order in which a name is looked for.
var objectKinds = []string{"sandbox", "network", "service", "task", "node"}

// inspectAnyCmd returns `swarmnet inspect`. kind is the default of --type.
func (a *app) inspectAnyCmd(kind string) *cobra.Command {
	var verbose bool
	get := func(ctx context.Context, ref string) (any, error) {
		if kind != "" {
			return a.inspectKind(ctx, kind, ref, verbose)
		}
		return a.inspectAny(ctx, ref, verbose)
	}
	complete := func(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		names := append(a.sandboxNames(args, prefix, nil), a.networkRefs(args, prefix, nil)...)
		return names, cobra.ShellCompDirectiveNoFileComp
	}
	cmd := inspectCmd(a, "NAME", "Show all fields of sandboxes, networks, services, tasks or nodes", complete, get)
	cmd.Long = `Show all fields of objects, as a JSON array. NAME is looked for among the sandboxes of this node, then
among networks, services, tasks and nodes. --type chooses one kind. A task that runs on this node is
also a sandbox, with the same id, and the beginning of its name is enough.

Like docker inspect, with swarmnet's own fields beside docker's. State is a word in JSON. Templates
also have .State.Running and docker's other fields below it.`
	cmd.Flags().StringVar(&kind, "type", kind, "sandbox (or container), network, service, task or node")
	addVerbose(cmd, &verbose)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if kind != "" && kind != "container" && !slices.Contains(objectKinds, kind) {
			return usagef("--type %q: one of %s is wanted", kind, strings.Join(objectKinds, ", "))
		}
		return nil
	}
	return cmd
}

// inspectAny returns the first object of any kind that ref names.
func (a *app) inspectAny(ctx context.Context, ref string, verbose bool) (any, error) {
	kinds := objectKinds
	if !strings.HasPrefix(a.host, "unix://") { // a manager elsewhere shows no sandboxes
		kinds = kinds[1:]
	}
	for _, kind := range kinds {
		obj, err := a.inspectKind(ctx, kind, ref, verbose)
		if wire.ErrorInfoOf(err).Reason == wire.ReasonLocked {
			return nil, err
		}
		if kind != "sandbox" && status.Code(err) == codes.FailedPrecondition { // this node is no manager
			return nil, fmt.Errorf("no sandbox of this node and no network %q: "+
				"`swarmnet ps -a` and `swarmnet network ls` list them", ref)
		}
		if !isNotFound(err) {
			return obj, err
		}
	}
	return nil, fmt.Errorf("no sandbox of this node and no network, service, task or node %q", ref)
}

func (a *app) inspectKind(ctx context.Context, kind, ref string, verbose bool) (any, error) {
	switch kind {
	case "network":
		n, err := a.network(ctx, ref)
		if err != nil {
			return nil, err
		}
		return a.networkInfo(ctx, n, verbose)
	case "service":
		return a.inspectService(ctx, ref)
	case "task":
		return a.task(ctx, ref)
	case "node":
		return a.inspectNode(ctx, ref)
	}
	s, _, err := a.sandbox(ctx, ref)
	return s, err
}

// taskDetail is a task as inspect shows it.
type taskDetail struct {
	swarmnet.Task
	Endpoints []swarmnet.Endpoint
}

// task returns the task with a name or the beginning of an id. SERVICE.SLOT is the newest task of that slot.
func (a *app) task(ctx context.Context, ref string) (out taskDetail, err error) {
	control, err := a.control(ctx)
	if err != nil {
		return out, err
	}
	req, named := &pb.ListTasksRequest{IdPrefixes: []string{ref}}, strings.Contains(ref, ".")
	if named {
		req = &pb.ListTasksRequest{NamePrefixes: []string{ref}}
	}
	r, err := control.ListTasks(ctx, req)
	if err != nil {
		return out, err
	}
	for _, m := range r.GetTasks() { // older managers ignore the filters
		t, err := wire.TaskFromProto(m)
		switch {
		case err != nil:
			return out, err
		case ref != "" && strings.HasPrefix(string(t.ID), ref):
			if out.ID != "" {
				return out, fmt.Errorf("%s is the beginning of the ids of several tasks: give more of the id", ref)
			}
			out.Task = t
		case (t.Name() == ref || taskInfo{Task: t}.shortName() == ref) && t.Meta.Created >= out.Meta.Created:
			out.Task = t
		}
	}
	if out.ID == "" {
		return out, status.Errorf(codes.NotFound, "task %s does not exist", ref)
	}
	for _, m := range r.GetEndpoints() {
		e, err := wire.EndpointFromProto(m)
		if err != nil {
			return out, err
		}
		if e.Task == out.ID {
			out.Endpoints = append(out.Endpoints, e)
		}
	}
	return out, nil
}
