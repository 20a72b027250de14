package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func volumeNames(ctx context.Context, c pb.ControlClient, _ string) (refs []ref, _ error) {
	all, err := ops.ListClusterVolumes(ctx, c, "", false)
	for _, v := range all {
		refs = append(refs, ref{v.GetCopy().GetReport().GetName(), ""})
	}
	return slices.Compact(refs), err
}

// volumeTransfer returns the API of --node, or else of the node with a volume's current copy, or else of this one.
func (a *app) volumeTransfer(ctx context.Context, name string) (pb.TransferClient, error) {
	if err := model.ValidateVolumeName(name); err != nil {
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
	return pb.NewTransferClient(a.conn), a.ops().Remote
}

// chooseWritersNode chooses the copy that is in use among diverged ones, unless a node is chosen already. File times
// never outdate such a copy. If a rehearsal still runs, its imported copy comes second.
func (a *app) chooseWritersNode(ctx context.Context, name string) {
	if a.node != "" {
		return
	}
	copies, _ := ops.ListClusterVolumes(ctx, pb.NewControlClient(a.conn), name, false) // a worker cannot tell
	copies = slices.DeleteFunc(copies, func(v *pb.ClusterVolume) bool {
		mayBeCurrent := v.GetState() == "diverged" || v.GetState() == "current"
		return !mayBeCurrent || !v.GetCopy().GetReport().GetWriting()
	})
	if len(copies) > 1 {
		isImport := func(v *pb.ClusterVolume) bool { return v.GetCopy().GetReport().GetImported() }
		copies = slices.DeleteFunc(copies, isImport)
	}
	if len(copies) == 1 {
		a.node = copies[0].GetCopy().GetNode()
		a.note("volume " + name + " is in use on " + copies[0].GetNodeName())
	}
}

// chooseReplicasNode chooses the node whose volume the replicas of a service share, unless a node is chosen already.
// That copy is listed as per-node, although it is the current one.
func (a *app) chooseReplicasNode(ctx context.Context, name string) {
	if a.node != "" {
		return
	}
	copies, _ := ops.ListClusterVolumes(ctx, pb.NewControlClient(a.conn), name, false) // a worker cannot tell
	var current []*pb.ClusterVolume
	for _, v := range copies {
		report := v.GetCopy().GetReport()
		switch {
		case v.GetState() != "per-node":
		case report.GetGeneration() != 0 && !v.GetCopy().GetOutdated():
			current = append(current, v)
		case report.GetWriting(): // the replicas are on several nodes
			return
		}
	}
	if len(current) == 1 {
		a.node = current[0].GetCopy().GetNode()
		a.note("volume " + name + " is on " + current[0].GetNodeName())
	}
}

// refuseOtherCopy returns an error if nobody has chosen a node, as on a worker, and this one has an empty or outdated
// copy.
func (a *app) refuseOtherCopy(ctx context.Context, name string) error {
	if a.node != "" {
		return nil
	}
	if own, _ := a.ops().Volumes(ctx, name, false); len(own) == 0 { // the export reports that, and any error
		return nil
	}
	answer, _ := pb.NewImagesClient(a.conn).CheckVolumes(ctx, &pb.VolumeNames{Names: []string{name}})
	if node := answer.GetCurrentOn()[name]; node != "" {
		return fmt.Errorf("the data of volume %s is on %s: run `swarmnet --node %[2]s volume export %[1]s` on a "+
			"manager, where --node can also choose this node's copy", name, node)
	}
	return nil
}

// warnOfOtherCopy warns if the node of volumeTransfer may not have the current copy.
func (a *app) warnOfOtherCopy(ctx context.Context, name string) {
	mount := model.Mount{Type: model.MountVolume, Source: name, ReadOnly: true}
	a.warn(a.ops().VolumeWarnings(ctx, model.TaskSpec{Mounts: []model.Mount{mount}}))
}

func (a *app) volumeExportCmd() *cobra.Command {
	var (
		output        string
		ignoreMissing bool
		req           pb.ExportVolumeRequest
	)
	cmd := &cobra.Command{Use: "export VOLUME", Short: "Write a volume to a tar archive",
		Long: `Write a volume to a tar archive, with owners, modes, links, extended attributes and holes. From a
manager, this reads the current copy on any node. No running container may write to the volume.

With --pause, the writers are frozen during the copy, which a database opens as after a crash. Their
clients wait meanwhile, and so does a writer that is about to start. If the copy stalls for 10 s or
fails, the writers resume.

With --pause or --force, VOLUME may also be the absolute path of a folder or file that a container on
the node binds for writing. Unpack that archive with tar.`,
		Example: "  swarmnet volume export -o pgdata.tar pgdata\n  swarmnet volume export logs | gzip >logs.tgz",
		Args:    exactly("VOLUME"), ValidArgsFunction: a.complete(1, volumeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Name = args[0]
			export := func(w io.Writer) error { return a.exportVolume(cmd.Context(), &req, w) }
			unlessMissing := func(err error) error {
				if ignoreMissing && a.isMissing(cmd.Context(), err) {
					return nil
				}
				return err
			}
			switch info, err := os.Lstat(output); {
			case req.GetPause() && req.GetForce():
				return usagef("--pause and --force are mutually exclusive: only --pause gives a consistent copy")
			case path.IsAbs(req.GetName()) && !req.GetPause() && !req.GetForce():
				return usagef("a folder needs --pause, or --force to copy it while it changes")
			case output == "-" && isTerminal(a.stdout):
				return usagef("the output is a terminal: redirect it, or name a file with --output")
			case output == "-":
				return unlessMissing(export(a.stdout))
			case err == nil && !info.Mode().IsRegular():
				return usagef("--output %s is not a regular file: redirect the output instead", output)
			}
			return unlessMissing(writeNew(output, export))
		}}
	cmd.Flags().StringVarP(&output, "output", "o", "-", "file to write; it appears only when it is complete")
	cmd.Flags().BoolVar(&ignoreMissing, "ignore-missing", false, "write nothing and succeed if it does not exist")
	cmd.Flags().BoolVar(&req.Pause, "pause", false, "freeze the volume's writers during the copy")
	cmd.Flags().BoolVar(&req.Force, "force", false,
		"export it while it changes; a database may open such a copy without an error, and have wrong data")
	return cmd
}

func (a *app) exportVolume(ctx context.Context, req *pb.ExportVolumeRequest, w io.Writer) error {
	if path.IsAbs(req.GetName()) {
		return a.exportFolder(ctx, req, w)
	}
	api, err := a.volumeTransfer(ctx, req.GetName())
	if err != nil {
		return err
	}
	if req.GetPause() {
		a.chooseWritersNode(ctx, req.GetName())
	}
	a.chooseReplicasNode(ctx, req.GetName())
	if err := a.refuseOtherCopy(ctx, req.GetName()); err != nil {
		return err
	}
	a.warnOfOtherCopy(ctx, req.GetName())
	a.warnOfSplit(ctx, req.GetName())
	if req.GetForce() {
		a.warnOfWriter(ctx, req.GetName())
	}
	return a.receiveExport(ctx, api, req, w)
}

func (a *app) exportFolder(ctx context.Context, req *pb.ExportVolumeRequest, w io.Writer) error {
	if _, err := a.control(ctx); err != nil {
		return err
	}
	if err := a.ops().Remote; err != nil {
		return err
	}
	return a.receiveExport(ctx, pb.NewTransferClient(a.conn), req, w)
}

func (a *app) receiveExport(ctx context.Context, api pb.TransferClient, req *pb.ExportVolumeRequest,
	w io.Writer) error {
	stream, err := api.ExportVolume(ctx, req)
	if err != nil {
		return err
	}
	m := newMeter(a.stderr)
	defer m.close()
	_, err = io.Copy(io.MultiWriter(w, m), chunks.Reader(stream.Recv))
	return err
}

func (a *app) warnOfWriter(ctx context.Context, name string) {
	// If the node cannot be asked, the export tells why.
	answer, _ := pb.NewImagesClient(a.conn).CheckVolumes(ctx, &pb.VolumeNames{Names: []string{name}})
	if writer := answer.GetWriters()[name]; writer != "" {
		a.warn([]string{writer + " may write during the copy, and a database can open such a copy without an error " +
			"and have wrong data: use --pause instead of --force"})
	}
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

func (a *app) volumeMoveCmd() *cobra.Command {
	var (
		req pb.MoveVolumeRequest
		w   waitFlags
	)
	cmd := &cobra.Command{Use: "move VOLUME NODE", Short: "Move a volume and its tasks to another node",
		Long: `Stop the tasks that use a volume, copy it with their other volumes to NODE, verify the copy, and start
the tasks there. The source is kept, as an outdated copy, until you remove it.
NODE gets the images of the tasks first. If it cannot, no task stops.

If the move fails, the tasks start on the source again. If its manager fails, they wait: run the
command again, or name the source as NODE to cancel the move.`,
		Example: "  swarmnet volume move pgdata n1", Args: exactly("VOLUME", "NODE"),
		ValidArgsFunction: a.completeVolumeAndNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.node != "" {
				return usagef("`volume move` finds the current copy by itself: omit --node")
			}
			if _, err := a.dial(cmd.Context()); err != nil {
				return err
			}
			req.Name, req.To = args[0], args[1]
			services, err := a.moveVolume(cmd.Context(), &req, w.quiet)
			if err != nil {
				return err
			}
			return a.awaitRelocated(cmd.Context(), w, services)
		}}
	w.add(a, cmd)
	cmd.Flags().BoolVar(&req.Force, "force", false, "also move tasks whose bind mounts have files that the new node lacks")
	return cmd
}

// awaitRelocated waits for services that follow their volumes to another node.
func (a *app) awaitRelocated(ctx context.Context, w waitFlags, services []string) error {
	for _, id := range services {
		s, err := pb.NewControlClient(a.conn).GetService(ctx, &pb.ObjectRef{Ref: id})
		if err != nil {
			return err
		}
		s.GetStatus().Warnings = nil // they would only name the former copy again
		if err := a.wait(ctx, w, ops.Change{Service: s}); err != nil {
			return err
		}
	}
	return nil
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
		p, err = stream.Recv()
		if p.GetText() != "" {
			m.end(p.GetText())
			m = newMeter(out)
		} else if p.GetCopied() != 0 {
			m.reach(p.GetCopied())
		}
		services = append(services, p.GetServices()...)
	}
	m.close()
	switch {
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
