package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) volumeImportCmd() *cobra.Command {
	var (
		input          string
		start          pb.ImportVolumeStart
		activate, stop bool
		w              waitFlags
	)
	cmd := &cobra.Command{Use: "import VOLUME", Short: "Create a volume from a tar archive",
		Long: `Create a volume from a tar archive, which may be compressed with gzip, zstd, xz or bzip2. The volume
appears complete or not at all. From a manager, the archive goes to the node with the current copy,
if there is one. No running container may use the volume.

If that node is lost, choose another with --node, and add --activate: the imported copy becomes the
current one, and its services start there. Services with several volumes start when the last one is
imported with --activate. Replicas that have shared the lost copy all follow. The former copy is kept.

An archive of volume export also restores the volume's labels, unless you choose another name.`,
		Example: "  swarmnet volume import -i pgdata.tar pgdata\n  swarmnet volume import --node n1 logs <logs.tgz",
		Args:    exactly("VOLUME"), ValidArgsFunction: a.complete(1, volumeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if stop && !activate {
				return usagef("--stop needs --activate")
			}
			in := a.stdin
			if input != "-" {
				f, err := os.Open(input)
				if err != nil {
					return err
				}
				defer f.Close()
				in = f
			}
			start.Name = args[0]
			if isTerminal(in) {
				return usagef("the input is a terminal: redirect it, or name a file with --input")
			}
			api, err := a.volumeTransfer(cmd.Context(), start.GetName())
			if err != nil {
				return err
			}
			send := func() error { return a.importVolume(cmd.Context(), api, &start, in) }
			if activate {
				return a.activateVolume(cmd, &pb.ActivateVolumeRequest{Name: start.GetName(), Stop: stop}, w, send)
			}
			a.warnOfOtherCopy(cmd.Context(), start.GetName())
			return send()
		}}
	w.add(a, cmd)
	cmd.Flags().BoolVar(&activate, "activate", false, "make the copy the current one, and start its services there")
	cmd.Flags().BoolVar(&stop, "stop", false, "with --activate, stop the tasks that still run on another node's copy")
	cmd.Flags().StringVarP(&input, "input", "i", "-", "file to read")
	cmd.Flags().BoolVar(&start.Force, "force", false, "replace the volume's files, and keep them as VOLUME.before-TIME")
	return cmd
}

// activateVolume checks a request, calls send for the import, and waits until the services run on the imported copy.
func (a *app) activateVolume(cmd *cobra.Command, req *pb.ActivateVolumeRequest, w waitFlags, send func() error) error {
	ctx := cmd.Context()
	control, err := a.control(ctx)
	if err != nil {
		return err
	}
	info, err := pb.NewLocalClient(a.conn).Info(ctx, &pb.InfoRequest{})
	if err != nil {
		return err
	}
	req.Node, req.DryRun = info.GetNodeId(), true
	if _, err := control.ActivateVolume(ctx, req); err != nil {
		return err
	}
	if err := send(); err != nil {
		return err
	}
	req.DryRun = false
	answer, err := control.ActivateVolume(ctx, req)
	if err != nil {
		return fmt.Errorf("the volume is imported, but not activated: %s", ops.Message(err))
	}
	for _, line := range answer.GetNotes() {
		a.note(line)
	}
	if awaited := answer.GetAwaited(); len(awaited) > 0 {
		a.note("its services start when you have also imported " + strings.Join(awaited, ", ") + " with --activate")
	}
	return a.awaitRelocated(ctx, w, answer.GetServices())
}

func (a *app) importVolume(ctx context.Context, api pb.TransferClient, start *pb.ImportVolumeStart, r io.Reader) error {
	stream, err := api.ImportVolume(ctx)
	if err != nil {
		return err
	}
	m, send := newMeter(a.stderr), func(p []byte) error { return stream.Send(&pb.VolumePart{Data: p}) }
	if err = stream.Send(&pb.VolumePart{Start: start}); err == nil {
		_, err = io.CopyBuffer(chunks.Writer(send), io.TeeReader(r, m), make([]byte, relay.PartSize))
	}
	m.close()
	if err != nil && !errors.Is(err, io.EOF) { // after EOF, the answer has the reason
		return err
	}
	result, err := stream.CloseAndRecv()
	if err != nil {
		return err
	}
	if result.GetWarning() != "" {
		a.warn([]string{result.GetWarning()})
	}
	if result.GetFormer() != "" {
		a.note("the former files are now in volume " + result.GetFormer())
	}
	fmt.Fprintln(a.stdout, start.GetName())
	return nil
}
