package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) imageLoadCmd() *cobra.Command {
	var input string
	var quiet bool
	cmd := &cobra.Command{Use: "load", Short: "Load images from an archive into this node", Args: exactly(),
		Long: `Load the images of an archive of "docker save" or "podman save" into this node. It may be compressed
with gzip. Other nodes fetch an image when a service needs it there. With --host and without --node,
the archive goes to a manager with containerd, or else to a worker.`,
		Example:           "  swarmnet image load -i shop.tar.gz",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if input == "" && isTerminal(a.stdin) {
				return usagef("the archive is missing: give it on standard input, or with -i FILE")
			}
			if input == "" {
				return a.load(cmd.Context(), a.stdin, quiet)
			}
			f, err := os.Open(input)
			if err != nil {
				return err
			}
			defer f.Close()
			return a.load(cmd.Context(), f, quiet)
		}}
	cmd.Flags().StringVarP(&input, "input", "i", "", "`file` to read instead of standard input")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "show no progress")
	a.mustCompleteFlag(cmd, "input", completeCommand)
	return cmd
}

func (a *app) load(ctx context.Context, archive io.Reader, quiet bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !a.hasNode() {
		n, err := a.ops().NodeForImages(ctx)
		if err != nil {
			return err
		}
		a.node = string(n.ID)
		a.note("loading into node " + n.Name())
	}
	m := newMeter(a.stderr)
	if !quiet {
		archive = io.TeeReader(archive, m)
	}
	images, err := a.images(ctx)
	if err != nil {
		return err
	}
	stream, err := images.LoadImages(ctx)
	if err != nil {
		return err
	}
	for buf := make([]byte, 256<<10); err == nil; {
		var n int
		if n, err = archive.Read(buf); n > 0 {
			err = cmp.Or(err, stream.Send(&pb.LoadImagesRequest{Data: buf[:n]})) // io.EOF: the daemon has answered
		}
	}
	if m.close(); err != io.EOF {
		return err
	}
	loaded, err := stream.CloseAndRecv()
	for _, m := range loaded.GetImages() {
		fmt.Fprintln(a.stdout, "Loaded image:", imageName(m))
	}
	return err
}
