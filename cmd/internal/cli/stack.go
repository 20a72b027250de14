package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/stack"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) stackCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "stack", Short: "Deploy and manage stacks from Compose files",
		Long: `Deploy and manage stacks, like docker stack. A stack is the services, networks, secrets and configs
that a Compose file describes. They are named STACK_KEY, and have the label com.docker.stack.namespace.`})
	cmd.AddCommand(a.stackDeployCmd(), a.stackConfigCmd(), a.stackLsCmd(), a.stackServicesCmd(), a.stackPsCmd(),
		a.stackRmCmd())
	return cmd
}

func stackNames(ctx context.Context, c pb.ControlClient, _ string) (out []ref, _ error) {
	services, err := ops.ListServices(ctx, c, ops.Labelled(compose.LabelStack), "spec.labels")
	for _, s := range services {
		if r := (ref{name: stack.Of(s.GetSpec().GetLabels())}); r.name != "" && !slices.Contains(out, r) {
			out = append(out, r)
		}
	}
	return out, err
}

func (a *app) stackLsCmd() *cobra.Command {
	type row struct {
		Name, Services string // as in Docker, the number is a text
		Converged      bool
	}
	return lsCmd(a, lister[[]*pb.Service, row]{
		short:   "List stacks",
		long:    "List the stacks, each with the number of its services, and whether all of them have converged.",
		example: "  swarmnet stack ls",
		columns: []column[row]{{"NAME", "Name"}, {"SERVICES", "Services"}, {"CONVERGED", "Converged"}},
		quiet:   func(r row) string { return r.Name }, quietText: "names only",
		list: func(ctx context.Context, _ listFlags) (stacks [][]*pb.Service, _ error) {
			all, err := a.ops().ServiceFields(ctx, ops.Labelled(compose.LabelStack), "spec.labels", "status.converged")
			byName := map[string][]*pb.Service{}
			for _, s := range all {
				if name := stack.Of(s.GetSpec().GetLabels()); name != "" {
					byName[name] = append(byName[name], s)
				}
			}
			names := sortedKeys(byName)
			ordered.SortBy(names, ordered.NaturalKey)
			for _, name := range names {
				stacks = append(stacks, byName[name])
			}
			return stacks, err
		},
		row: func(services []*pb.Service, _ bool) row {
			busy := slices.ContainsFunc(services, func(s *pb.Service) bool { return !s.GetStatus().GetConverged() })
			return row{stack.Of(services[0].GetSpec().GetLabels()), strconv.Itoa(len(services)), !busy}
		},
	})
}

// stackServices returns the services of a stack, and an error if there are none.
func (a *app) stackServices(ctx context.Context, name string) ([]serviceInfo, error) {
	all, err := a.ops().Services(ctx, ops.Labelled(stack.Label(name)))
	all = slices.DeleteFunc(all, func(s serviceInfo) bool { return name == "" || stack.Of(s.Spec.Labels) != name })
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("stack %q has no services: `swarmnet stack ls` lists the stacks", name)
	}
	return all, err
}

func (a *app) stackServicesCmd() *cobra.Command {
	var name string
	cmd := a.servicesCmd(func(ctx context.Context, _ listFlags) ([]serviceInfo, error) { return a.stackServices(ctx, name) })
	cmd.Use, cmd.Aliases, cmd.Short = "services STACK", nil, "List the services of a stack"
	cmd.Long, cmd.Example = `List the services of a stack, as "service ls" does.`, "  swarmnet stack services shop"
	cmd.Args, cmd.ValidArgsFunction = exactly("STACK"), a.complete(1, stackNames)
	list := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name, a.old.accept = args[0], true
		return list(cmd, nil)
	}
	return cmd
}

func (a *app) stackPsCmd() *cobra.Command {
	cmd := a.tasksCmd("ps STACK", "List the tasks of a stack",
		func(ctx context.Context, args []string) (taskQuery, error) {
			services, err := a.stackServices(ctx, args[0])
			return taskQuery{
				sources:  []taskSource{{AnyOf: ops.Labelled(stack.Label(args[0]))}},
				services: ordered.Map(services, func(s serviceInfo) string { return string(s.ID) }),
				byIDs:    true,
			}, err
		})
	cmd.Long = `List the tasks of all services of a stack, as "service ps" does.`
	cmd.Example = "  swarmnet stack ps shop --filter desired-state=running"
	cmd.Args, cmd.ValidArgsFunction = exactly("STACK"), a.complete(1, stackNames)
	return cmd
}

func (a *app) stackRmCmd() *cobra.Command {
	var detach, volumes bool
	cmd := &cobra.Command{Use: "rm STACK…", Aliases: []string{"remove", "down"}, Short: "Remove stacks",
		Long: `Remove the services, networks, secrets and configs of stacks. Volumes and external objects stay.

Unlike docker stack rm, it returns when the tasks have stopped, so a deploy can follow immediately.

With --volumes, the stack's named and anonymous volumes are deleted on all nodes. That needs the admin
role. External volumes, those that it has borrowed by name, and the folders of bind mounts stay. If the
stack was removed before, every volume that it has created is deleted, even one that its files have
declared external since.`,
		Example: "  swarmnet stack rm shop", Args: atLeast("STACK"), ValidArgsFunction: a.complete(0, stackNames),
		RunE: func(cmd *cobra.Command, names []string) error {
			if slices.Contains(names, "") {
				return usageError{stack.CheckName("")}
			}
			if volumes && detach {
				return usagef("--volumes must wait for the tasks to stop: omit --detach")
			}
			var errs []error
			for _, name := range names {
				found, err := stack.Remove(cmd.Context(), a.ops(), name, stack.Removing{
					Wait: !detach, Volumes: volumes, Begin: a.newBoard(false).begin, Note: a.note,
				})
				if err != nil {
					errs = append(errs, errors.New(explain(err)))
				} else if !found {
					a.note(fmt.Sprintf("stack %q has nothing to remove", name))
				}
			}
			return errors.Join(errs...)
		}}
	cmd.Flags().BoolVar(&volumes, "volumes", false, "also delete the stack's volumes with their data")
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "wait only for tasks that hold a network, a secret or a config")
	a.addTimeoutFlag(cmd)
	return cmd
}
