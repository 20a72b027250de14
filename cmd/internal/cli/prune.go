package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

func (a *app) pruneCmd() *cobra.Command {
	flags := pruneFlags{kind: ops.PruneOfSandboxes}
	cmd := &cobra.Command{Use: "prune", Short: "Remove all stopped containers on this node", Args: exactly(), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Remove all stopped containers on this node, with their addresses, names and output, and list them.
Services' tasks stay, and so do containers that the restart policy is about to start. With several
label filters, a container must have all labels to be removed; with several label!, all to be kept.

Like docker container prune. If there is no terminal for the confirmation, --force is needed.
"swarmnet network prune" removes networks.`,
		Example: "  swarmnet prune --force\n  swarmnet prune --filter until=24h --filter label!=keep",
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := flags.confirm(a, func(ops.Prune) string { return "this removes all stopped containers on this node" })
			if err != nil {
				return err
			}
			return a.pruneSandboxes(cmd.Context(), p)
		}}
	flags.add(a, cmd)
	return cmd
}

// pruneFlags are the flags of the commands that prune one kind of object.
type pruneFlags struct {
	kind       ops.PruneKind
	force, all bool
	filters    []string
}

func (f *pruneFlags) add(a *app, cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&f.force, "force", "f", false, "do not ask for confirmation")
	addFilterFlag(a, cmd, &f.filters, "", "remove", new(ops.Prune).Filters(f.kind, time.Time{}))
}

// confirm returns the prune that the flags describe, once the user has agreed to its warning.
func (f *pruneFlags) confirm(a *app, warning func(ops.Prune) string) (ops.Prune, error) {
	p := ops.Prune{All: f.all}
	args, err := filter.Parse(f.filters)
	if err == nil {
		err = p.SetFilters(f.kind, args, a.now())
	}
	if err != nil || f.force {
		return p, filterError(err)
	}
	return p, a.confirm(warning(p))
}

func (a *app) pruneSandboxes(ctx context.Context, p ops.Prune) error {
	p.AtOnce = a.atOnce
	pruned, err := a.ops().PruneSandboxes(ctx, p)
	return a.showPruned("Containers", pruned, err)
}

func (a *app) pruneNetworks(ctx context.Context, set ops.NetworkSet, p ops.Prune) error {
	pruned, err := a.ops().PruneNetworks(ctx, set, p)
	err = a.showPruned("Networks", pruned, err)
	if set.ClusterErr != nil {
		return errors.Join(fmt.Errorf("the cluster's networks are left alone: %s", explain(set.ClusterErr)), err)
	}
	return err
}

// showPruned lists the removed objects, and returns an error that explains each failure of the prune.
func (a *app) showPruned(kind string, pruned ops.Pruned, err error) error {
	if len(pruned.Removed) > 0 {
		fmt.Fprintf(a.stdout, "Deleted %s:\n%s\n", kind, strings.Join(pruned.Removed, "\n"))
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return err
	}
	return errors.New(strings.Join(ordered.Map(joined.Unwrap(), explain), "\n"))
}
