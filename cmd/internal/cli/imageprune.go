package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) imagePruneCmd() *cobra.Command {
	var (
		req            pb.PruneImagesRequest
		force, cluster bool
		filters        []string
	)
	cmd := &cobra.Command{Use: "prune", Short: "Remove unused images from this node, or from all nodes",
		Args: exactly(),
		Long: `Remove the images without a tag from this node, or with --all any, and list them. An image stays if
a container uses it, or if a service or its rollback names it, so the managers must answer.

With --cluster, or with --host and without --node, it prunes all nodes, and fails if one is left out.

The daemon does this by itself for images that only tasks have pulled.`,
		Example:           "  swarmnet image prune --force\n  swarmnet image prune -af --filter until=2025-01-01",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, f := range filters {
				t, err := until(f, a.now())
				if err != nil || t.IsZero() {
					return cmp.Or(err, usagef("--filter %q: expected until=TIME", f))
				}
				if f != filters[0] {
					return usagef("--filter %q: until takes only one value", f)
				}
				req.Until = timestamppb.New(t)
			}
			all, err := a.coversCluster(cluster)
			if err != nil {
				return err
			}
			if !force {
				if err := a.confirm(imagePruneWarning(all, req.All)); err != nil {
					return err
				}
			}
			if all {
				return a.pruneClusterImages(cmd.Context(), &req)
			}
			return a.pruneImages(cmd.Context(), &req)
		}}
	cmd.Flags().BoolVarP(&req.All, "all", "a", false, "also remove images that have a tag")
	cmd.Flags().BoolVar(&cluster, "cluster", false, "prune all nodes")
	cmd.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	cmd.Flags().StringArrayVar(&filters, "filter", nil, "remove only matches of until=TIME (built before it)")
	a.mustCompleteFlag(cmd, "filter", completeKeys("until="))
	return cmd
}

func (a *app) pruneImages(ctx context.Context, req *pb.PruneImagesRequest) error {
	images, err := a.images(ctx)
	if err != nil {
		return err
	}
	removed, err := images.PruneImages(ctx, req)
	for i, m := range removed.GetImages() {
		if i == 0 {
			fmt.Fprintln(a.stdout, "Deleted Images:")
		}
		fmt.Fprintln(a.stdout, imageName(m))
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

func (a *app) pruneClusterImages(ctx context.Context, req *pb.PruneImagesRequest) error {
	answers, err := a.ops().PruneImagesByNode(ctx, req)
	for i, m := range ops.MergeImages(answers) {
		if i == 0 {
			fmt.Fprintln(a.stdout, "Deleted Images:")
		}
		fmt.Fprintln(a.stdout, printable(imageName(m.Image)+" on "+someNodes(m.Nodes, false)))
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
