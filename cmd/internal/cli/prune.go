package cli

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) pruneCmd() *cobra.Command {
	var (
		force   bool
		filters []string
	)
	cmd := &cobra.Command{Use: "prune", Short: "Remove all stopped containers on this node", Args: exactly(), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Remove all stopped containers on this node, with their addresses, names and output, and list them.
Services' tasks stay, and so do containers that the restart policy is about to start. With several
label filters, a container must have all labels to be removed; with several label!, all to be kept.

Like docker container prune. If there is no terminal for the confirmation, --force is needed.
"swarmnet network prune" removes networks.`,
		Example: "  swarmnet prune --force\n  swarmnet prune --filter until=24h --filter label!=keep",
		RunE: func(cmd *cobra.Command, _ []string) error {
			labels := a.labelReader(cmd.Context())
			pass, err := pruneFilters(filters, a.now(), labels.of,
				func(s sandboxInfo) time.Time { return s.Meta.CreatedAt })
			if err != nil {
				return err
			}
			if !force {
				if err := a.confirm("this removes all stopped containers on this node"); err != nil {
					return err
				}
			}
			if valuesOf(filters, "label!") == nil {
				return a.pruneSandboxes(cmd.Context(), pass)
			}
			// The label of an image may protect a container, so nothing goes once the images cannot be read.
			err = a.pruneSandboxes(cmd.Context(), func(s sandboxInfo) bool { return pass(s) && labels.err == nil })
			return cmp.Or(err, labels.err)
		}}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	a.addPruneFilters(cmd, &filters)
	return cmd
}

func (a *app) addPruneFilters(cmd *cobra.Command, filters *[]string) {
	cmd.Flags().StringArrayVar(filters, "filter", nil,
		"remove only matches of label=KEY[=VALUE], label!=KEY[=VALUE] or until=TIME (created before it)")
	a.mustCompleteFlag(cmd, "filter", completeKeys("label=", "label!=", "until="))
}

// pruneFilters parses the filters of addPruneFilters.
func pruneFilters[T any](filters []string, now time.Time, labels func(T) map[string]string, created func(T) time.Time,
) (func(T) bool, error) {
	if times := valuesOf(filters, "until"); len(times) > 1 {
		return nil, usagef("--filter %q: until takes only one value", "until="+times[1])
	}
	var limit time.Time
	for _, f := range filters {
		t, err := until(f, now)
		if err != nil {
			return nil, err
		}
		limit = cmp.Or(t, limit)
	}
	return parseFilters(filters, map[string]filterFunc[T]{
		"label":  func(obj T, v string) bool { return ops.HasLabel(labels(obj), v) },
		"label!": func(obj T, v string) bool { return !ops.HasLabel(labels(obj), v) },
		"until":  func(obj T, _ string) bool { return created(obj).Before(limit) },
	})
}

// until parses the value of an until filter. For other filters it returns the zero time.
func until(filter string, now time.Time) (time.Time, error) {
	v, ok := cutKey(filter, "until")
	if !ok {
		return time.Time{}, nil
	}
	t, err := parse.Moment("filter until", v, now)
	if err == nil && v == "" {
		err = usagef("--filter %q: expected a time", filter)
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
		if _, err := a.stdout.Write([]byte("Deleted Containers:\n")); err != nil {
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
