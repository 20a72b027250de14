package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/cli/parse"
	"github.com/swarmnet/swarmnet/internal/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) pruneCmd() *cobra.Command {
	var (
		force   bool
		filters []string
	)
	cmd := &cobra.Command{Use: "prune", Short: "Remove all stopped sandboxes of this node", Args: exactly(), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Remove all stopped sandboxes of this node, with their addresses, names and output, and list them.
Services' tasks stay, and so do sandboxes that the restart policy is about to start.

Like docker container prune. If there is no terminal for the confirmation, --force is needed.
"swarmnet network prune" removes networks.`,
		Example: "  swarmnet prune --force\n  swarmnet prune --filter until=24h --filter label!=keep",
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, f := range filters {
				if _, err := until(f, a.now()); err != nil {
					return err
				}
			}
			pass, err := parseFilters(filters, map[string]filterFunc[sandboxInfo]{
				"label":  func(s sandboxInfo, v string) bool { return hasLabel(s.Spec.Task.Labels, v) },
				"label!": func(s sandboxInfo, v string) bool { return !hasLabel(s.Spec.Task.Labels, v) },
				"until": func(s sandboxInfo, v string) bool {
					t, err := parse.Moment("filter until", v, a.now())
					return err == nil && s.Meta.CreatedAt.Before(t)
				},
			})
			if err != nil {
				return err
			}
			if !force {
				if err := a.confirm("this removes all stopped sandboxes of this node"); err != nil {
					return err
				}
			}
			return a.pruneSandboxes(cmd.Context(), pass)
		}}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	cmd.Flags().StringArrayVar(&filters, "filter", nil, "remove only matches of label=KEY[=VALUE], label!=KEY[=VALUE] or until=TIME (created before it)")
	a.mustCompleteFlag(cmd, "filter", completeKeys("label=", "label!=", "until="))
	return cmd
}

// until parses the value of an until filter. For other filters it returns the zero time.
func until(filter string, now time.Time) (time.Time, error) {
	v, ok := cutKey(filter, "until")
	if !ok {
		return time.Time{}, nil
	}
	t, err := parse.Moment("filter until", v, now)
	if err == nil && v == "" {
		err = usagef("--filter %q: a time is wanted", filter)
	}
	if err != nil {
		return t, usageError{err}
	}
	return t, nil
}

func (a *app) pruneSandboxes(ctx context.Context, pass func(sandboxInfo) bool) error {
	all, err := a.ops().Sandboxes(ctx)
	if err != nil {
		return err
	}
	local, err := a.ops().Local(ctx)
	if err != nil {
		return err
	}
	var refs []string
	for _, s := range all {
		if s.Service == "" && notRunning(s) && pass(s) {
			refs = append(refs, string(s.ID))
		}
	}
	if len(refs) > 0 {
		if _, err := a.stdout.Write([]byte("Deleted Sandboxes:\n")); err != nil {
			return err
		}
	}
	return a.eachAtOnce(refs, func(ref string) error {
		_, err := local.RemoveSandbox(ctx, &pb.RemoveSandboxRequest{Ref: ref})
		if ops.IsNotFound(err) { // another client has removed it
			return nil
		}
		return err
	})
}
