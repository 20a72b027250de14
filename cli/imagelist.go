package cli

import (
	"cmp"
	"path"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) imageLsCmd() *cobra.Command {
	type row struct{ Repository, Tag, ID, Digest, CreatedSince, Size string }
	cmd := lsCmd(a, lister[*pb.Image, row]{
		short: "List the images on this node",
		long: `List the images on this node. The ID is a prefix of the digest, and SIZE is the download size. A tag
refers to the image that was last pulled or loaded with it; earlier ones show <none>. NAME selects a
repository or one of its tags, and may contain the wildcards * and ?.`,
		example: "  swarmnet image ls\n  swarmnet image ls 'shop*'\n  swarmnet image ls -q --filter dangling=true",
		columns: []column[row]{
			{"REPOSITORY", "Repository"}, {"TAG", "Tag"}, {"IMAGE ID", "ID"},
			{"CREATED", "CreatedSince"}, {"SIZE", "Size"},
		},
		quiet: func(r row) string { return r.ID }, list: a.listImages,
		row: func(m *pb.Image, noTrunc bool) row {
			r := row{
				Repository: m.GetRepository(), Tag: cmp.Or(m.GetTag(), "<none>"), Digest: m.GetDigest(),
				ID: shortID(strings.TrimPrefix(m.GetDigest(), "sha256:"), noTrunc), Size: decimalSize(m.GetSize()),
			}
			if m.GetCreated() != nil {
				r.CreatedSince = ago(m.GetCreated().AsTime(), a.now())
			}
			return r
		},
		filters: map[string]filterFunc[*pb.Image]{
			"dangling":  func(m *pb.Image, v string) bool { return (m.GetTag() == "") == (v == "true") },
			"reference": imageMatches,
		},
		values: map[string][]string{"dangling": {"true", "false"}},
	})
	cmd.Use, cmd.Args, cmd.ValidArgsFunction = "ls [NAME]", atMost("NAME"), completeListed(a.listImages, imageName)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return cmd.Flags().Set("filter", "reference="+args[0])
	}
	cmd.Flags().BoolP("all", "a", false, "accepted for Docker compatibility; all images are listed anyway")
	return cmd
}

// imageMatches reports whether a shell pattern matches the repository of an image, or its whole name.
func imageMatches(m *pb.Image, pattern string) bool {
	repository, _ := path.Match(pattern, m.GetRepository()) // a malformed pattern matches nothing
	name, _ := path.Match(pattern, imageName(m))
	return repository || name || pattern == m.GetRepository() || pattern == imageName(m) // IPv6 hosts have brackets
}
