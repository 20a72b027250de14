package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// inspectAnyCmd returns `swarmnet inspect`. kind is the default of --type.
func (a *app) inspectAnyCmd(kind string) *cobra.Command {
	var verbose, ignoreMissing bool
	var cmd *cobra.Command
	kinds := slices.Concat(ops.Kinds, []string{"secret", "config", "address"})
	find := func(ctx context.Context, ref string) (any, error) {
		switch kind {
		case "":
			return a.ops().InspectAny(ctx, ref, verbose)
		case "secret":
			return a.inspectSecret(cmd, model.KindSecret, ref)
		case "config":
			return a.inspectSecret(cmd, model.KindConfig, ref)
		case "address":
			return a.inspectAddress(ctx, ref)
		}
		return a.ops().Inspect(ctx, kind, ref, verbose)
	}
	get := func(ctx context.Context, ref string) (any, error) {
		obj, err := find(ctx, ref)
		if ignoreMissing && a.isMissing(ctx, err) {
			return nil, errIgnored
		}
		if s, isContainer := obj.(sandboxInfo); isContainer && err == nil {
			s.AnonymousVolumes = a.ops().AnonymousVolumes(ctx, s)
			s.DataMounts = ops.DataMounts(s.Spec.Task)
			return s, nil
		}
		return obj, err
	}
	complete := func(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		names := append(a.sandboxNames(args, prefix, nil), a.networkRefs(args, prefix, nil)...)
		return names, cobra.ShellCompDirectiveNoFileComp
	}
	cmd = inspectCmd(a, "NAME", "Show details of containers, networks, services, tasks or nodes", complete, get)
	cmd.Long = `Show details of objects, as a JSON array. NAME is looked up among the containers on this node, then
among networks, services, tasks and nodes. --type chooses one kind. A task that runs on this node is
also a container, with the same id, and its name up to a dot is enough.

Like docker inspect, with swarmnet's own fields in addition to Docker's. State is a word in JSON.
Templates also have .State.Running and Docker's other fields below it.`
	cmd.Flags().StringVar(&kind, "type", kind,
		"container (or sandbox), network, service, task, node, secret, config or address")
	a.mustCompleteFlag(cmd, "type", completeValues(kinds...))
	cmd.Flags().BoolVar(&ignoreMissing, "ignore-missing", false, "with --type, skip the names that do not exist")
	addVerbose(cmd, &verbose)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if ignoreMissing && kind == "" {
			return usagef("--ignore-missing needs --type")
		}
		if kind != "" && kind != "container" && !slices.Contains(kinds, kind) {
			return usagef("--type %q: expected one of %s", kind, strings.Join(kinds, ", "))
		}
		return nil
	}
	return cmd
}

// isMissing reports whether err says that an object does not exist. An unknown --node has the same code, but then no
// request succeeds.
func (a *app) isMissing(ctx context.Context, err error) bool {
	if status.Code(err) != codes.NotFound {
		return false
	}
	conn, err := a.dial(ctx)
	if err != nil {
		return false
	}
	_, err = pb.NewLocalClient(conn).Info(ctx, &pb.InfoRequest{})
	return err == nil
}
