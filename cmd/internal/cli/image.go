package cli

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) imageCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "image", Short: "Manage images",
		Long: `Manage the images on this node. containerd keeps them in its namespace "swarmnet", apart from
Docker's. As in Docker, "images", "pull", "load", "save", "tag" and "rmi" work without the noun.`,
		Example: "  swarmnet image ls\n  docker save shop:1 | swarmnet image load",
	})
	cmd.AddCommand(append(a.imageCmds(), a.imagePruneCmd(), a.imageTagsCmd(), a.imageForgetCmd())...)
	return cmd
}

func (a *app) imageCmds() []*cobra.Command {
	return []*cobra.Command{
		a.imageLsCmd(), a.imagePullCmd(), a.imageLoadCmd(), a.imageRmCmd(), a.imageSaveCmd(), a.imageTagCmd(),
	}
}

func (a *app) images(ctx context.Context) (pb.ImagesClient, error) {
	if err := a.ops().Remote; err != nil {
		return nil, err
	}
	conn, err := a.dial(ctx)
	return pb.NewImagesClient(conn), err
}

func (a *app) listImages(ctx context.Context, _ listFlags) ([]*pb.Image, error) {
	images, err := a.images(ctx)
	if err != nil {
		return nil, err
	}
	list, err := images.ListImages(ctx, &pb.ListImagesRequest{})
	return list.GetImages(), err
}

// completeListed completes the names of the objects that list returns.
func completeListed[T any](list func(context.Context, listFlags) ([]T, error), name func(T) string) cobra.CompletionFunc {
	return func(_ *cobra.Command, given []string, prefix string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(context.Background(), completeTime)
		defer cancel()
		all, _ := list(ctx, listFlags{})
		var refs []ref
		for _, m := range all {
			refs = append(refs, ref{name(m), ""})
		}
		return matching(refs, given, prefix), cobra.ShellCompDirectiveNoFileComp
	}
}
