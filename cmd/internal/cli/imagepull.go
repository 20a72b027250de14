package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (a *app) imagePullCmd() *cobra.Command {
	var quiet bool
	cmd := &cobra.Command{Use: "pull IMAGE", Short: "Download an image to this node", Args: exactly("IMAGE"),
		Long: `Download an image to this node, and print its name and digest. The credentials are those of
"docker login" by the daemon's user on this node.`,
		Example:           "  swarmnet image pull nginx:alpine",
		ValidArgsFunction: completeListed(a.listImages, ops.ImageName),
		RunE: func(cmd *cobra.Command, args []string) error {
			ref, err := model.ParseImage(args[0])
			if err != nil {
				return usageError{err}
			}
			out := a.stderr
			if quiet {
				out = io.Discard
			}
			m, err := a.pull(cmd.Context(), out, ref.String(), model.PullAlways)
			ref.Digest = m.GetDigest()
			if err == nil {
				fmt.Fprintln(a.stdout, ref)
			}
			return err
		}}
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "show no progress")
	return cmd
}

// pull makes sure that the node has an image, and shows the progress of a download. Without a terminal, it writes a
// line for each quarter.
func (a *app) pull(ctx context.Context, w io.Writer, image string, policy model.PullPolicy) (*pb.Image, error) {
	images, err := a.images(ctx)
	if err != nil {
		return nil, err
	}
	a.shareTag(ctx, image)
	stream, err := images.PullImage(ctx, &pb.ImageRequest{Image: image, Pull: wire.PullPolicyToProto(policy)})
	if err != nil {
		return nil, err
	}
	for p := (progress{w: w, live: isTerminal(w)}); ; {
		m, err := stream.Recv()
		if err != nil || m.GetImage() != nil {
			if p.live && p.last != "" {
				p.end(p.last)
			}
			if m.GetNote() != "" {
				a.note(m.GetNote())
			}
			return m.GetImage(), err
		}
		percent := 100 * m.GetDone() / max(1, m.GetTotal())
		if !p.live {
			percent -= percent % 25
		}
		p.show(fmt.Sprintf("pulling %s: %d%% of %s", image, percent, decimalSize(m.GetTotal())))
	}
}
