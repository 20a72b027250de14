package cli

import (
	"bufio"
	"io"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) imageSaveCmd() *cobra.Command {
	var output string
	cmd := &cobra.Command{Use: "save IMAGE…", Short: "Write images of this node to an archive",
		Long: `Write images to a tar archive for "swarmnet load" or "docker load". It has the layers for this node's
platform. A name without a tag stands for all its tags.`,
		Example: "  swarmnet image save -o shop.tar shop:1",
		Args:    atLeast("IMAGE"), ValidArgsFunction: completeListed(a.listImages, ops.ImageName),
		RunE: func(cmd *cobra.Command, args []string) error {
			if output == "" && isTerminal(a.stdout) {
				return usagef("an archive is not written to a terminal: redirect it, or give -o FILE")
			}
			local, err := a.ops().Local(cmd.Context())
			if err != nil {
				return err
			}
			for _, name := range args {
				a.shareTag(cmd.Context(), name)
			}
			stream, err := local.SaveImages(cmd.Context(), &pb.SaveImagesRequest{Refs: args})
			if err != nil {
				return err
			}
			content := bufio.NewReader(chunks.Reader(stream.Recv))
			save := func(w io.Writer) error {
				_, err := content.WriteTo(w)
				return err
			}
			if output == "" {
				return save(a.stdout)
			}
			if _, err := content.Peek(1); err != nil { // a wrong name must not destroy the file
				return err
			}
			return writeOver(output, save)
		}}
	cmd.Flags().StringVarP(&output, "output", "o", "", "`file` to write instead of standard output")
	a.mustCompleteFlag(cmd, "output", completeCommand)
	return cmd
}
