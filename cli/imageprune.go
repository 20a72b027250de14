package cli

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) imagePruneCmd() *cobra.Command {
	var (
		req     pb.PruneImagesRequest
		force   bool
		filters []string
	)
	cmd := &cobra.Command{Use: "prune", Short: "Remove unused images from this node", Args: exactly(),
		Long: `Remove the images without a tag from this node, or with --all any, and list them. An image stays if
a container uses it, or if a service or its rollback names it, so the managers must answer.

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
			images, err := a.images(cmd.Context())
			if what := "this removes all unused images on this node"; err == nil && !force {
				if !req.All {
					what += " that have no tag"
				}
				err = a.confirm(what)
			}
			if err != nil {
				return err
			}
			removed, err := images.PruneImages(cmd.Context(), &req)
			for i, m := range removed.GetImages() {
				if i == 0 {
					fmt.Fprintln(a.stdout, "Deleted Images:")
				}
				fmt.Fprintln(a.stdout, imageName(m))
			}
			return err
		}}
	cmd.Flags().BoolVarP(&req.All, "all", "a", false, "also remove images that have a tag")
	cmd.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	cmd.Flags().StringArrayVar(&filters, "filter", nil, "remove only matches of until=TIME (built before it)")
	a.mustCompleteFlag(cmd, "filter", completeKeys("until="))
	return cmd
}
