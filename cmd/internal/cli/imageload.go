package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

func (a *app) imageLoadCmd() *cobra.Command {
	var input string
	var quiet bool
	var platforms []string
	cmd := &cobra.Command{Use: "load", Short: "Load images from an archive", Args: exactly(),
		Long: `Load the images of an archive of "docker save" or "podman save". It may be compressed with gzip, zstd,
xz or bzip2. Only the layers that a node lacks are sent.

Without --node, each platform of the archive goes to one node that runs it: this node, or else a
manager, or else a worker. Other nodes fetch an image when a service needs it there.

Unless you run it on a worker, the managers record each tag: see "swarmnet image tags".`,
		Example:           "  swarmnet image load -i shop.tar.gz",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			only, err := ordered.Convert(platforms, imagearchive.ParsePlatform)
			if err != nil {
				return usagef("--platform: %v", err)
			}
			if input == "" && isTerminal(a.stdin) {
				return usagef("the archive is missing: give it on standard input, or with -i FILE")
			}
			if input == "" {
				return a.load(cmd.Context(), a.stdin, quiet, only...)
			}
			f, err := os.Open(input)
			if err != nil {
				return err
			}
			defer f.Close()
			return a.load(cmd.Context(), f, quiet, only...)
		}}
	cmd.Flags().StringVarP(&input, "input", "i", "", "`file` to read instead of standard input")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "show no progress")
	cmd.Flags().StringSliceVar(&platforms, "platform", nil, "load only these `platforms`, such as linux/amd64")
	a.mustCompleteFlag(cmd, "platform", cobra.FixedCompletions(
		[]string{"linux/386", "linux/amd64", "linux/arm/v7", "linux/arm64"}, cobra.ShellCompDirectiveNoFileComp))
	a.mustCompleteFlag(cmd, "input", completeCommand)
	return cmd
}

// load loads an archive, or only some of its platforms, and prints the names of its images.
func (a *app) load(ctx context.Context, archive io.Reader, quiet bool, only ...oci.Platform) error {
	m := newMeter(a.stderr)
	options := ops.LoadOptions{Platforms: only, NodeChosen: a.node != "", Note: func(line string) {
		m.close()
		a.note(line)
	}}
	if !quiet {
		options.Progress = m.showLoad
	}
	loaded, err := a.ops().LoadImages(ctx, archive, options)
	m.close()
	for _, im := range loaded {
		fmt.Fprintln(a.stdout, "Loaded image:", im.Ref.Short())
	}
	return err
}

func (m *meter) showLoad(p ops.LoadProgress) {
	pause := 10 * time.Second
	if m.live {
		pause = time.Second / 2
	}
	sent := p.Total > 0 && p.Done == p.Total
	urgent := sent && m.live // no further progress comes while the node unpacks
	if time.Since(m.shown) < pause && !urgent {
		return
	}
	m.shown = time.Now()
	switch done := decimalSize(uint64(p.Done)); {
	case p.Total == 0:
		m.show(done + " read")
	case sent:
		m.show(fmt.Sprintf("%s sent, unpacking on %s", done, p.Node))
	default:
		m.show(fmt.Sprintf("%s of %s sent to %s", done, decimalSize(uint64(p.Total)), p.Node))
	}
}
