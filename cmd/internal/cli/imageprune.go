package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
)

func (a *app) imagePruneCmd() *cobra.Command {
	var cluster bool
	flags := pruneFlags{kind: ops.PruneOfImages}
	cmd := &cobra.Command{Use: "prune", Short: "Remove unused images from this node, or from all nodes",
		Args: exactly(),
		Long: `Remove the images without a tag from this node, or with --all any, and list them. An image stays if
a container uses it, or if a service or its rollback names it, so the managers must answer.

With --cluster, or with --host and without --node, it prunes all nodes, and fails if one is left out.

The daemon does this by itself for images that only tasks have pulled.`,
		Example:           "  swarmnet image prune --force\n  swarmnet image prune -af --filter until=2025-01-01",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := a.coversCluster(cluster)
			if err != nil {
				return err
			}
			p, err := flags.confirm(a, func(p ops.Prune) string { return imagePruneWarning(all, p.All) })
			if err != nil {
				return err
			}
			if all {
				return a.pruneClusterImages(cmd.Context(), p)
			}
			return a.pruneImages(cmd.Context(), p)
		}}
	cmd.Flags().BoolVarP(&flags.all, "all", "a", false, "also remove images that have a tag")
	cmd.Flags().BoolVar(&cluster, "cluster", false, "prune all nodes")
	flags.add(a, cmd)
	return cmd
}

func (a *app) pruneImages(ctx context.Context, p ops.Prune) error {
	images, err := a.images(ctx)
	if err != nil {
		return err
	}
	removed, err := ops.PruneImages(ctx, images, p)
	for i, m := range removed.GetImages() {
		if i == 0 {
			fmt.Fprintln(a.stdout, "Deleted Images:")
		}
		fmt.Fprintln(a.stdout, ops.ImageName(m))
	}
	return err
}

func imagePruneWarning(cluster, tagged bool) string {
	what := "this removes all unused images on this node"
	if cluster {
		what = "this removes all unused images on all nodes"
	}
	if !tagged {
		what += " that have no tag"
	}
	return what
}

func (a *app) pruneClusterImages(ctx context.Context, p ops.Prune) error {
	answers, err := a.ops().PruneImagesByNode(ctx, p)
	for i, m := range ops.MergeImages(answers) {
		if i == 0 {
			fmt.Fprintln(a.stdout, "Deleted Images:")
		}
		fmt.Fprintln(a.stdout, printable(ops.ImageName(m.Image)+" on "+someNodes(m.Nodes, false)))
	}
	var reclaimed int64
	for _, answer := range answers {
		reclaimed += answer.Value.GetReclaimed()
	}
	if failures := nodeFailures(answers); err == nil && len(failures) > 0 {
		err = a.oneOnEachLine(failures, "these nodes may still have unused images")
	}
	if err == nil || reclaimed > 0 {
		fmt.Fprintln(a.stdout, "Total reclaimed space:", decimalSize(reclaimed))
	}
	return err
}
