package cli

import (
	"cmp"
	"context"
	"path"
	"strings"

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
		list: func(ctx context.Context, _ listFlags) ([]ops.ClusterImage, error) {
			if cluster {
				return a.clusterImages(ctx)
			}
			all, err := a.listImages(ctx, listFlags{})
			return ordered.Map(all, func(m *pb.Image) ops.ClusterImage { return ops.ClusterImage{Image: m} }), err
		},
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
		filters: map[string]filterFunc[ops.ClusterImage]{
			"dangling":  func(m ops.ClusterImage, v string) bool { return (m.GetTag() == "") == (v == "true") },
			"reference": func(m ops.ClusterImage, v string) bool { return imageMatches(m.Image, v) },
		},
		values: map[string][]string{"dangling": {"true", "false"}},
	})
	cmd.Use = "ls [NAME]"
	cmd.Args = atMost("NAME")
	cmd.ValidArgsFunction = completeListed(a.reachableImages, imageName)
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

// imageMatches reports whether a shell pattern matches the repository of an image, or its whole name.
func imageMatches(m *pb.Image, pattern string) bool {
	repository, _ := path.Match(pattern, m.GetRepository()) // a malformed pattern matches nothing
	name, _ := path.Match(pattern, imageName(m))
	return repository || name || pattern == m.GetRepository() || pattern == imageName(m) // IPv6 hosts have brackets
}
