package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func volumeNames(ctx context.Context, c pb.ControlClient) (refs []ref, _ error) {
	all, err := ops.ListClusterVolumes(ctx, c, "", false)
	for _, v := range all {
		refs = append(refs, ref{v.GetCopy().GetReport().GetName(), ""})
	}
	return slices.Compact(refs), err
}

// volumeTransfer returns the API of --node, or else of the node with a volume's current copy, or else of this one. It
// warns if that node may not have the current copy.
func (a *app) volumeTransfer(ctx context.Context, name string) (pb.TransferClient, error) {
	if err := swarmnet.ValidateVolumeName(name); err != nil {
		return nil, usageError{err}
	}
	control, err := a.control(ctx)
	if err != nil {
		return nil, err
	}
	if a.node == "" {
		copies, err := ops.ListClusterVolumes(ctx, control, name, false)
		if err != nil && !a.hasNode() { // a worker cannot tell
			return nil, err
		}
		copies = slices.DeleteFunc(copies, func(v *pb.ClusterVolume) bool {
			awaitsData := v.GetState() == "missing" || (v.GetState() == "empty" && v.GetServices() != nil)
			return v.GetState() != "current" && !awaitsData
		})
		if len(copies) == 1 {
			a.node = copies[0].GetCopy().GetNode()
			a.note("volume " + name + " is on " + copies[0].GetNodeName())
		}
	}
	mount := swarmnet.Mount{Type: swarmnet.MountVolume, Source: name, ReadOnly: true}
	a.warn(a.ops().VolumeWarnings(ctx, swarmnet.TaskSpec{Mounts: []swarmnet.Mount{mount}}))
	return pb.NewTransferClient(a.conn), a.ops().Remote
}

func (a *app) volumeExportCmd() *cobra.Command {
	var (
		output string
		req    pb.ExportVolumeRequest
	)
	cmd := &cobra.Command{Use: "export VOLUME", Short: "Write a volume to a tar archive",
		Long: `Write a volume to a tar archive, with owners, modes, links, extended attributes and holes. From a
manager, this reads the current copy on any node. No running container may write to the volume.`,
		Example: "  swarmnet volume export -o pgdata.tar pgdata\n  swarmnet volume export logs | gzip >logs.tgz",
		Args:    exactly("VOLUME"), ValidArgsFunction: a.complete(1, volumeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Name = args[0]
			export := func(w io.Writer) error { return a.exportVolume(cmd.Context(), &req, w) }
			switch info, err := os.Lstat(output); {
			case output == "-" && isTerminal(a.stdout):
				return usagef("the output is a terminal: redirect it, or name a file with --output")
			case output == "-":
				return export(a.stdout)
			case err == nil && !info.Mode().IsRegular():
				return usagef("--output %s is not a regular file: redirect the output instead", output)
			}
			return atomicfile.Stream(output, atomicfile.SyncFile, export)
		}}
	cmd.Flags().StringVarP(&output, "output", "o", "-", "file to write; it appears only when it is complete")
	cmd.Flags().BoolVar(&req.Force, "force", false, "export it while in use; a database may not open such a copy")
	return cmd
}

func (a *app) exportVolume(ctx context.Context, req *pb.ExportVolumeRequest, w io.Writer) error {
	api, err := a.volumeTransfer(ctx, req.GetName())
	if err != nil {
		return err
	}
	a.warnOfSplit(ctx, req.GetName())
	stream, err := api.ExportVolume(ctx, req)
	if err != nil {
		return err
	}
	m := newMeter(a.stderr)
	defer m.close()
	_, err = io.Copy(io.MultiWriter(w, m), chunks.Reader(stream.Recv))
	return relay.Explain(err)
}

// warnOfSplit warns if an export cannot have all files of a volume, because replicas have written to several nodes.
func (a *app) warnOfSplit(ctx context.Context, name string) {
	copies, _ := ops.ListClusterVolumes(ctx, pb.NewControlClient(a.conn), name, false) // a worker cannot tell
	var nodes []string
	split := false
	for _, v := range copies {
		split = split || v.GetState() == "per-node"
		if v.GetState() == "per-node" || v.GetState() == "current" {
			nodes = append(nodes, v.GetNodeName())
		}
	}
	if split && len(nodes) > 1 {
		a.warn([]string{fmt.Sprintf("volume %s has different files on %s, and the archive has those of one node: "+
			"export each with --node, or join them as `swarmnet doctor` advises", name, strings.Join(nodes, ", "))})
	}
}

func (a *app) volumeImportCmd() *cobra.Command {
	var (
		input string
		start pb.ImportVolumeStart
	)
	cmd := &cobra.Command{Use: "import VOLUME", Short: "Create a volume from a tar archive",
		Long: `Create a volume from a tar archive, which may be compressed with gzip, zstd, xz or bzip2. The volume
appears complete or not at all. From a manager, the archive goes to the node with the current copy,
if there is one. No running container may use the volume.`,
		Example: "  swarmnet volume import -i pgdata.tar pgdata\n  swarmnet volume import --node n1 logs <logs.tgz",
		Args:    exactly("VOLUME"), ValidArgsFunction: a.complete(1, volumeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			in := a.stdin
			if input != "-" {
				f, err := os.Open(input)
				if err != nil {
					return err
				}
				defer f.Close()
				in = f
			}
			if start.Name = args[0]; isTerminal(in) {
				return usagef("the input is a terminal: redirect it, or name a file with --input")
			}
			return a.importVolume(cmd.Context(), &start, in)
		}}
	cmd.Flags().StringVarP(&input, "input", "i", "-", "file to read")
	cmd.Flags().BoolVar(&start.Force, "force", false, "replace the volume's files, and keep them as VOLUME.before-TIME")
	return cmd
}

func (a *app) importVolume(ctx context.Context, start *pb.ImportVolumeStart, r io.Reader) error {
	api, err := a.volumeTransfer(ctx, start.GetName())
	if err != nil {
		return err
	}
	stream, err := api.ImportVolume(ctx)
	if err != nil {
		return err
	}
	m, send := newMeter(a.stderr), func(p []byte) error { return stream.Send(&pb.VolumePart{Data: p}) }
	if err = stream.Send(&pb.VolumePart{Start: start}); err == nil {
		_, err = io.CopyBuffer(chunks.Writer(send), io.TeeReader(r, m), make([]byte, relay.PartSize))
	}
	if m.close(); err != nil && !errors.Is(err, io.EOF) { // after EOF, the answer has the reason
		return err
	}
	result, err := stream.CloseAndRecv()
	if err != nil {
		return relay.Explain(err)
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

func (a *app) volumeMoveCmd() *cobra.Command {
	var (
		req pb.MoveVolumeRequest
		w   waitFlags
	)
	cmd := &cobra.Command{Use: "move VOLUME NODE", Short: "Move a volume and its tasks to another node",
		Long: `Stop the tasks that use a volume, copy it with their other volumes to NODE, verify the copy, and start
the tasks there. The source is kept, as an outdated copy, until you remove it.

If the move fails, the tasks start on the source again. If its manager fails, they wait: run the
command again, or name the source as NODE to cancel the move.`,
		Example: "  swarmnet volume move pgdata n1", Args: exactly("VOLUME", "NODE"),
		ValidArgsFunction: a.completeVolumeAndNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.node != "" {
				return usagef("`volume move` finds the current copy by itself: omit --node")
			}
			control, err := a.controlOfLevel(cmd, swarmnet.VolumeLevel)
			if err != nil {
				return err
			}
			req.Name, req.To = args[0], args[1]
			services, err := a.moveVolume(cmd.Context(), &req, w.quiet)
			for ; err == nil && len(services) > 0; services = services[1:] {
				var s *pb.Service
				if s, err = control.GetService(cmd.Context(), &pb.ObjectRef{Ref: services[0]}); err == nil {
					s.GetStatus().Warnings = nil // they would only name the source again
					err = a.wait(cmd.Context(), w, ops.Change{Service: s})
				}
			}
			return err
		}}
	w.add(cmd)
	cmd.Flags().BoolVar(&req.Force, "force", false, "also move tasks with writable bind mounts, whose files stay")
	return cmd
}

// moveVolume shows the progress of a move, and returns the services whose tasks start again.
func (a *app) moveVolume(ctx context.Context, req *pb.MoveVolumeRequest, quiet bool) (services []string, _ error) {
	out := a.stdout
	if quiet {
		out = io.Discard
	}
	m := newMeter(out)
	stream, err := pb.NewRelayClient(a.conn).MoveVolume(ctx, req)
	for err == nil {
		var p *pb.MoveVolumeProgress
		if p, err = stream.Recv(); p.GetText() != "" {
			m.end(p.GetText())
			m = newMeter(out)
		} else if p.GetCopied() != 0 {
			m.reach(p.GetCopied())
		}
		services = append(services, p.GetServices()...)
	}
	switch m.close(); {
	case errors.Is(err, io.EOF):
		return services, nil
	case ctx.Err() != nil:
		return nil, exitError{errors.New("interrupted: nothing is lost, and the same command moves the volume"), 130}
	case status.Code(err) == codes.Unavailable:
		return nil, fmt.Errorf("the manager is unavailable (%s): the tasks may be stopped until you run the "+
			"command again", ops.Message(err))
	}
	return nil, err
}
