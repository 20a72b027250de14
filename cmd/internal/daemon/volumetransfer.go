package daemon

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/linux/procs"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/storage/volumetar"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A volume is exported and imported as a tar archive. A move from one node to another is an export with Verify, and an
// import with a Generation. That is the number of the managers' decision to keep the volume's data on the new node.

// checkTransfer returns an error if a volume cannot be exported or imported, because its name is invalid or it is a
// device. Otherwise it waits for the volume's users that are stopping, and returns the agent.
func (s transferServer) checkTransfer(ctx context.Context, name string) (*agent.Agent, error) {
	if err := model.ValidateVolumeName(name); err != nil {
		return nil, badRequest(err)
	}
	o, err := s.d.containers.VolumeOptions(name)
	if o.Device != "" {
		err = fmt.Errorf("volume %s is the device %s: copy its files with a container", name, o.Device)
	}
	if err != nil {
		return nil, engineErrorToStatus(err)
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	isVolume := func(u model.VolumeUse) bool { return u.Name == name }
	return a, awaitNoSandbox(ctx, a, func(sb model.Sandbox) bool {
		return isActive(sb) && !sb.Wanted && slices.ContainsFunc(sb.Spec.Task.LocalVolumes(), isVolume)
	})
}

// awaitNoSandbox waits until no sandbox or task meets a condition.
func awaitNoSandbox(ctx context.Context, a *agent.Agent, condition func(model.Sandbox) bool) error {
	for ctx.Err() == nil && slices.ContainsFunc(allSandboxes(a), condition) {
		wake.Sleep(ctx, 50*time.Millisecond)
	}
	return ctx.Err()
}

// isActive reports whether a sandbox or task runs, or is about to.
func isActive(sb model.Sandbox) bool {
	isAboutToRun := sb.Wanted && sb.State != model.SandboxExited
	return sb.State == model.SandboxRunning || isAboutToRun
}

// activeVolumeUser returns the name of an active sandbox or task that mounts a volume, or "". It considers only those
// for which counts returns true.
func activeVolumeUser(a *agent.Agent, name string, counts func(sb model.Sandbox, writes bool) bool) string {
	for _, sb := range allSandboxes(a) {
		for _, u := range sb.Spec.Task.LocalVolumes() {
			if isActive(sb) && u.Name == name && counts(sb, u.Writes) {
				return sb.Spec.Name
			}
		}
	}
	return ""
}

func (s transferServer) ExportVolume(req *pb.ExportVolumeRequest, stream pb.Transfer_ExportVolumeServer) error {
	defer procs.Copying()() // collects garbage sooner meanwhile, to save memory
	ctx, name := stream.Context(), req.GetName()
	if path.IsAbs(name) { // the folder of a bind mount
		return s.exportFolder(req, stream)
	}
	a, err := s.checkTransfer(ctx, name)
	if err != nil {
		return err
	}
	dir := s.d.containers.VolumePath(name)
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return status.Errorf(codes.NotFound, "node %s has no volume %s", s.d.cfg.Hostname, name)
	}
	switch {
	case req.GetPause() && (req.GetForce() || req.GetVerify()):
		return badRequest(errors.New("pause cannot be combined with force or verify"))
	case req.GetPause():
		return s.exportPaused(a, name, stream)
	}
	checkNoWriter := func() error {
		user := activeVolumeUser(a, name, func(_ model.Sandbox, writes bool) bool { return writes })
		if user != "" && !req.GetForce() {
			cure := "stop it first, or add --pause"
			if isMove := req.GetVerify(); isMove {
				cure = "stop it first"
			}
			return status.Errorf(codes.FailedPrecondition,
				"%s may write to volume %s, which would make the copy inconsistent: %s", user, name, cure)
		}
		return nil
	}
	if err := checkNoWriter(); err != nil {
		return err
	}
	if err := sendArchive(stream, func(w io.Writer) error { return s.packVolume(ctx, w, name) }); err != nil {
		return err
	}
	if req.GetVerify() {
		if err := sendChecksums(stream, dir); err != nil {
			return engineErrorToStatus(err)
		}
	}
	return checkNoWriter() // one may have started during the copy
}

// sendArchive sends what pack writes.
func sendArchive(stream pb.Transfer_ExportVolumeServer, pack func(io.Writer) error) error {
	send := chunks.Writer(func(p []byte) error { return stream.Send(&pb.VolumePart{Data: p}) })
	w := bufio.NewWriterSize(send, relay.PartSize)
	if err := pack(w); err != nil {
		return engineErrorToStatus(err)
	}
	return engineErrorToStatus(w.Flush())
}

func (s transferServer) ImportVolume(stream pb.Transfer_ImportVolumeServer) error {
	defer procs.Copying()() // as in ExportVolume
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	start, name := first.GetStart(), first.GetStart().GetName()
	a, err := s.checkTransfer(stream.Context(), name)
	if err == nil {
		err = s.checkImport(a, start)
	}
	if err != nil {
		return err
	}
	staged, err := s.d.containers.StageVolume()
	if err != nil {
		return engineErrorToStatus(err)
	}
	defer os.RemoveAll(staged)
	s.d.imports.Store(name, staged) // of concurrent imports, the last to begin wins
	defer s.d.imports.CompareAndDelete(name, staged)
	_ = stream.SendHeader(metadata.MD{}) // tells the client that the import is accepted; Recv notices a failure
	warning := ""
	warn := func(why error) { warning = "some ACLs are left out, such as that of " + why.Error() }
	var origin volumetar.Origin
	if err := receiveVolume(stream, staged, &origin, warn); err != nil {
		return engineErrorToStatus(err)
	}
	release := a.Volumes().Hold(name) // so that the swap is not reported as a loss of data
	defer release()
	// If the volume has files, they are kept in a new volume with the name former.
	former, err := s.d.containers.InstallVolume(name, s.importedLabels(start, origin), staged, func() error {
		if last, _ := s.d.imports.Load(name); last != staged {
			return fmt.Errorf("another import of volume %s has begun", name)
		}
		return cmp.Or(stream.Context().Err(), s.checkImport(a, start))
	})
	if err != nil {
		return status.Error(codes.FailedPrecondition, status.Convert(err).Message())
	}
	isMove := start.GetGeneration() != 0
	a.Volumes().Replaced(name, isMove)
	return stream.SendAndClose(&pb.ImportVolumeResponse{Former: former, Warning: warning})
}

func (s transferServer) checkImport(a *agent.Agent, start *pb.ImportVolumeStart) error {
	name := start.GetName()
	report, _ := a.Volumes().Report(name)
	// A task that waits for this import, because Docker has the data, has not created the volume.
	_, statErr := os.Lstat(s.d.containers.VolumePath(name))
	counts := func(sb model.Sandbox, _ bool) bool {
		mayAwaitImport := errors.Is(statErr, os.ErrNotExist) && sb.ServiceID != "" && sb.State != model.SandboxRunning
		return !mayAwaitImport || s.d.volumesOnlyInDocker(context.Background(), []string{name})[name] == ""
	}
	switch user := activeVolumeUser(a, name, counts); {
	case user != "":
		return status.Errorf(codes.FailedPrecondition, "volume %s is used by %s: stop that first", name, user)
	case start.GetGeneration() != 0 && report.Generation >= start.GetGeneration():
		return status.Errorf(codes.FailedPrecondition, "a later move has brought volume %s here", name)
	case !start.GetForce() && s.d.containers.VolumeHasFiles(name):
		return status.Errorf(codes.AlreadyExists,
			"volume %s on %s has files: --force moves them to another volume", name, s.d.cfg.Hostname)
	}
	return nil
}
