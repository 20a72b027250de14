package cli

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) imageLsCmd() *cobra.Command {
	type row struct {
		Repository, Tag, ID, Digest, CreatedSince, Size string
		Nodes                                           string `json:",omitempty"`
	}
	var (
		cmd     *cobra.Command
		cluster bool
	)
	images := sync.OnceValues(func() ([]ops.ClusterImage, error) {
		if cluster {
			return a.clusterImages(cmd.Context())
		}
		all, err := a.listImages(cmd.Context(), listFlags{})
		return ordered.Map(all, func(m *pb.Image) ops.ClusterImage { return ops.ClusterImage{Image: m} }), err
	})
	imageSet := sync.OnceValues(func() (ops.ImageSet, error) {
		all, err := images()
		return ops.ImageSetOf(ordered.Map(all, func(m ops.ClusterImage) *pb.Image { return m.Image })), err
	})
	cmd = lsCmd(a, lister[ops.ClusterImage, row]{
		short: "List the images on this node, or of all nodes",
		long: `List the images on this node. The ID is a prefix of the digest, and SIZE is the download size. A tag
refers to the image that was last pulled or loaded with it; earlier ones show <none>. NAME selects a
repository or one of its tags, and may contain the wildcards * and ?.

With --cluster, or with --host and without --node, it lists each version once, with the nodes that
have it. A loaded tag then stands only beside the image that it means. A warning names the nodes
that do not answer.`,
		example: "  swarmnet image ls\n  swarmnet image ls 'shop*'\n  swarmnet image ls -q --filter dangling=true",
		columnsByFlags: func() []column[row] {
			all := []column[row]{
				{"REPOSITORY", "Repository"}, {"TAG", "Tag"}, {"IMAGE ID", "ID"},
				{"CREATED", "CreatedSince"}, {"SIZE", "Size"},
			}
			if cluster {
				all = append(all, column[row]{"NODES", "Nodes"})
			}
			return all
		},
		quiet: func(r row) string { return r.ID },
		list:  func(context.Context, listFlags) ([]ops.ClusterImage, error) { return images() },
		row: func(m ops.ClusterImage, noTrunc bool) row {
			format, _ := cmd.Flags().GetString("format")
			r := row{
				Repository: m.GetRepository(), Tag: cmp.Or(m.GetTag(), "<none>"), Digest: m.GetDigest(),
				ID: shortID(strings.TrimPrefix(m.GetDigest(), "sha256:"), noTrunc), Size: decimalSize(m.GetSize()),
				Nodes: someNodes(m.Nodes, noTrunc || !strings.HasPrefix(format, "table")),
			}
			if m.GetCreated() != nil {
				r.CreatedSince = ago(m.GetCreated().AsTime(), a.now())
			}
			return r
		},
		filters: ops.ImageFilters(imageSet, func() time.Time { return a.now() }),
	})
	cmd.Use = "ls [NAME]"
	cmd.Args = atMost("NAME")
	cmd.ValidArgsFunction = completeListed(a.reachableImages, ops.ImageName)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		cluster, err = a.coversCluster(cluster)
		if err != nil || len(args) == 0 {
			return err
		}
		return cmd.Flags().Set("filter", "reference="+args[0])
	}
	cmd.Flags().BoolP("all", "a", false, "accepted for Docker compatibility; all images are listed anyway")
	cmd.Flags().BoolVar(&cluster, "cluster", false, "list the images of all nodes")
	return cmd
}

func (a *app) clusterImages(ctx context.Context) ([]ops.ClusterImage, error) {
	answers, err := a.ops().ImagesByNode(ctx)
	if err == nil {
		answers, err = answered(a, answers)
	}
	return ops.MergeImages(answers), err
}

// reachableImages returns the images of the node, or without one those of the cluster. It prints no warnings.
func (a *app) reachableImages(ctx context.Context, _ listFlags) ([]*pb.Image, error) {
	if a.hasNode() {
		return a.listImages(ctx, listFlags{})
	}
	answers, err := a.ops().ImagesByNode(ctx)
	return ordered.Map(ops.MergeImages(answers), func(m ops.ClusterImage) *pb.Image { return m.Image }), err
}
