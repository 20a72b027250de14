package cli

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) imageTagCmd() *cobra.Command {
	return &cobra.Command{Use: "tag IMAGE NAME", Short: "Give an image on this node another name",
		Long: `Give an image on this node another name. On a manager, or with --node, the managers record it like a
load: NAME then means this image on all nodes, until it moves in its registry.`,
		Example: "  swarmnet image tag shop:1 shop:stable",
		Args:    exactly("IMAGE", "NAME"), ValidArgsFunction: completeListed(a.listImages, ops.ImageName),
		RunE: func(cmd *cobra.Command, args []string) error { return a.tag(cmd.Context(), args[0], args[1]) }}
}

func (a *app) tag(ctx context.Context, image, name string) error {
	unused, err := a.ops().TagImage(ctx, image, name, a.node)
	if unused != "" {
		a.warn([]string{unused})
	}
	return err
}

// shareTag lets the node of --node fetch the image that a tag means.
func (a *app) shareTag(ctx context.Context, name string) {
	if a.node != "" {
		a.ops().ShareTag(ctx, name, a.node)
	}
}

// recordedLoad is a line of `image tags`.
type recordedLoad struct {
	tag  *pb.ImageTag
	load *pb.ImageLoad
}

func (l recordedLoad) name() string { return l.tag.GetName() }

func (a *app) listLoads(ctx context.Context, _ listFlags) (loads []recordedLoad, err error) {
	tags, err := a.ops().ImageTags(ctx)
	if err != nil {
		return nil, err
	}
	list, err := tags.ListTags(ctx, &pb.ListTagsRequest{})
	for _, tag := range list.GetTags() {
		for _, load := range tag.GetLoads() {
			loads = append(loads, recordedLoad{tag, load})
		}
	}
	return loads, err
}

func (a *app) imageTagsCmd() *cobra.Command {
	type row struct{ Name, ID, Digest, Platforms, LoadedBy, LoadedSince, Registry string }
	cmd := lsCmd(a, lister[recordedLoad, row]{
		short: "List the tags that mean a loaded image",
		long: `List the tags that were loaded or tagged through a manager. Each means its image on all nodes, until
the registry has another than the one under REGISTRY.`,
		example: "  swarmnet image tags",
		columns: []column[row]{
			{"NAME", "Name"}, {"IMAGE ID", "ID"}, {"PLATFORMS", "Platforms"},
			{"LOADED BY", "LoadedBy"}, {"LOADED", "LoadedSince"}, {"REGISTRY", "Registry"},
		},
		quiet: func(r row) string { return r.Name }, list: a.listLoads,
		row: func(l recordedLoad, noTrunc bool) row {
			id := func(digest string) string { return shortID(strings.TrimPrefix(digest, "sha256:"), noTrunc) }
			absent := "none"
			if l.tag.GetRegistryAssumed() {
				absent = "unknown"
			}
			return row{
				Name: l.name(), ID: id(l.load.GetDigest()), Digest: l.load.GetDigest(),
				Platforms: strings.Join(l.load.GetPlatforms(), ","), LoadedBy: l.load.GetBy(),
				LoadedSince: ago(l.load.GetAt().AsTime(), a.now()),
				Registry:    cmp.Or(id(l.tag.GetRegistryDigest()), absent),
			}
		},
		filters: filter.Table[recordedLoad]{"name": filter.Prefix(recordedLoad.name)},
	})
	cmd.Use = "tags"
	cmd.Aliases = nil
	return cmd
}

func (a *app) imageForgetCmd() *cobra.Command {
	return &cobra.Command{Use: "forget TAG…", Short: "Leave a loaded tag to its registry again",
		Long: `Give up the managers' record of a load, so that the tag means the registry's image again. Services keep
their version until their next update, and no image is removed.`,
		Example: "  swarmnet image forget shop:1",
		Args:    atLeast("TAG"), ValidArgsFunction: completeListed(a.listLoads, recordedLoad.name),
		RunE: func(cmd *cobra.Command, args []string) error {
			tags, err := a.ops().ImageTags(cmd.Context())
			if err != nil {
				return err
			}
			return a.each(args, func(name string) error {
				_, err := tags.ForgetTag(cmd.Context(), &pb.TagName{Name: name})
				return err
			})
		}}
}
