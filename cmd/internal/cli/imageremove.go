package cli

import (
	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) imageRmCmd() *cobra.Command {
	var force bool
	cmd := &cobra.Command{Use: "rm IMAGE…", Aliases: []string{"remove"}, Short: "Remove images from this node",
		Long:    "Remove images from this node, by name or id. An id stands for all names of its image.",
		Example: "  swarmnet image rm shop:1",
		Args:    atLeast("IMAGE"), ValidArgsFunction: completeListed(a.listImages, ops.ImageName),
		RunE: func(cmd *cobra.Command, args []string) error {
			images, err := a.images(cmd.Context())
			if err != nil {
				return err
			}
			return a.each(args, func(ref string) error {
				_, err := images.RemoveImage(cmd.Context(), &pb.RemoveImageRequest{Ref: ref, Force: force})
				return err
			})
		}}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "remove it even if containers use it; they keep its files")
	return cmd
}
