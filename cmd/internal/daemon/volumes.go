package daemon

import (
	"cmp"
	"context"
	"os"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// volumeUsers returns the names of the sandboxes and tasks that mount each volume.
func volumeUsers(a *agent.Agent) map[string][]string {
	users := map[string][]string{}
	for _, sb := range allSandboxes(a) {
		for _, m := range sb.Spec.Task.Mounts {
			if m.Type == model.MountVolume && !slices.Contains(users[m.Source], sb.Spec.Name) {
				users[m.Source] = append(users[m.Source], sb.Spec.Name)
			}
		}
	}
	return users
}

// volumeWriters returns, for each of the named volumes, the name of a running sandbox or task that may write to it.
// Volumes without one are left out.
func volumeWriters(a *agent.Agent, names []string) map[string]string {
	writers := map[string]string{}
	for _, sb := range allSandboxes(a) {
		for _, name := range sb.Spec.Task.WritableVolumes() {
			if sb.State == model.SandboxRunning && slices.Contains(names, name) {
				writers[name] = sb.Spec.Name
			}
		}
	}
	return writers
}

func (s imagesServer) CreateVolume(ctx context.Context, req *pb.CreateVolumeRequest) (*pb.CreateVolumeResponse, error) {
	options := cmp.Or(wire.VolumeOptionsFromProto(req.GetOptions()), &model.VolumeOptions{})
	if err := cmp.Or(model.ValidateVolumeName(req.GetName()), options.Validate()); err != nil {
		return nil, badRequest(err)
	}
	if a, err := s.d.awaitAgent(ctx); err == nil { // otherwise the next agent finds the volume
		const deleted = false
		defer a.Volumes().Changed(req.GetName(), deleted)
	}
	err := s.d.containers.CreateVolume(req.GetName(), *options)
	if err == nil { // as in Docker, also if the volume existed before
		s.emitVolumeEvent("create", req.GetName())
	}
	return &pb.CreateVolumeResponse{}, engineErrorToStatus(err)
}

func (s imagesServer) emitVolumeEvent(action, name string) {
	s.d.local.Tell(local.Event{Kind: "volume", Action: action, ID: name, Name: name, Actor: "local"})
}

// unknownUser is listed as the user of a volume while no manager answers. It keeps a prune from deleting a volume that
// a service may need by now.
const unknownUser = "unknown: no manager answers"

// volumePaths returns the paths of some volumes. Unlike a whole list, it reads no container and asks no manager.
func (s imagesServer) volumePaths(wanted []string) (*pb.ListVolumesResponse, error) {
	names, err := s.d.containers.VolumeNames()
	resp := &pb.ListVolumesResponse{}
	for _, name := range names {
		if slices.Contains(wanted, name) {
			resp.Volumes = append(resp.Volumes, &pb.Volume{Name: name, Path: s.d.containers.VolumePath(name)})
		}
	}
	return resp, engineErrorToStatus(err)
}

func (s imagesServer) ListVolumes(ctx context.Context, req *pb.ListVolumesRequest) (*pb.ListVolumesResponse, error) {
	if wanted := req.GetPathsOf(); len(wanted) > 0 {
		return s.volumePaths(wanted)
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	names, err := s.d.containers.VolumeNames()
	resp, users := &pb.ListVolumesResponse{}, map[string][]string{}
	if !req.GetWithoutUsers() {
		users = volumeUsers(a)
	}
	askManagers := sync.OnceValues(func() (*pb.VolumeNeedsResponse, bool) { return a.Volumes().Needs(ctx) })
	for _, name := range names {
		if req.GetName() != "" && name != req.GetName() {
			continue
		}
		options, _ := s.d.containers.VolumeOptions(name) // a damaged one is listed, so that it can be removed
		report, lastService := a.Volumes().Report(name)
		m := &pb.Volume{
			Name: name, Path: s.d.containers.VolumePath(name), Users: users[name],
			Options: wire.VolumeOptionsToProto(&options), Report: wire.VolumeReportToProto(report),
		}
		// No container here mounts it, but a service may still need it. Without a manager, use the node's own record.
		if m.Users == nil && !req.GetWithoutUsers() {
			switch needs, managerAnswered := askManagers(); {
			case needs.GetServices()[name] != "":
				m.Users = []string{"service " + needs.GetServices()[name]}
			case !managerAnswered && lastService != "":
				m.Users = []string{"service " + lastService}
			case !managerAnswered && (report.HasData || report.Writing):
				m.Users = []string{unknownUser}
			}
		}
		if req.GetSizes() {
			if size, err := inventory.Size(ctx, s.d.containers, name); err == nil {
				m.Size = &pb.VolumeSize{Bytes: size}
			}
		}
		resp.Volumes = append(resp.Volumes, m)
	}
	return resp, engineErrorToStatus(err)
}

func (s imagesServer) CheckVolumes(ctx context.Context, req *pb.VolumeNames) (*pb.CheckVolumesResponse, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	needs, managerAnswered := a.Volumes().Needs(ctx, req.GetNames()...)
	out := &pb.CheckVolumesResponse{Warnings: needs.GetWarnings(), Writers: volumeWriters(a, req.GetNames())}
	out.CurrentOn = needs.GetCurrentOn() // the node with the current data, for each volume that is outdated here
	out.InDocker = s.d.volumesOnlyInDocker(ctx, req.GetNames())
	if !managerAnswered {
		for _, name := range req.GetNames() {
			out.Warnings = append(out.Warnings,
				"no manager answers, so it is unknown whether another node has newer data of volume "+name)
		}
	}
	return out, nil
}

// checkHasData refuses a sandbox that would get an empty or outdated directory in place of a service's volume. If no
// manager answers, the sandbox may start, and CheckVolumes warns.
func checkHasData(ctx context.Context, a *agent.Agent, t model.TaskSpec) error {
	names := ordered.Map(t.LocalVolumes(), func(u model.VolumeUse) string { return u.Name })
	if len(names) == 0 {
		return nil
	}
	needs, _ := a.Volumes().Needs(ctx, names...)
	for _, name := range names {
		if node := needs.GetKeptOn()[name]; node != "" {
			return status.Errorf(codes.FailedPrecondition, "the data of volume %s is on %s: run the container there, "+
				"as with `swarmnet --node %[2]s run`, or choose another name for a new volume", name, node)
		}
	}
	return nil
}

// checkStillHasData is checkHasData for a stopped sandbox, whose volume may have moved since its creation.
func (s *localServer) checkStillHasData(ctx context.Context, ref string) error {
	sb, err := s.d.local.Read().Sandbox(ref)
	if err != nil || sb.Active() {
		return nil // the start reports any error
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return err
	}
	return checkHasData(ctx, a, sb.Spec.Task)
}

func (s imagesServer) RemoveVolume(ctx context.Context, req *pb.ObjectRef) (*pb.RemoveVolumeResponse, error) {
	return &pb.RemoveVolumeResponse{}, s.removeVolume(ctx, req.GetRef(), false)
}

func (s imagesServer) ForceRemoveVolume(ctx context.Context, req *pb.ObjectRef) (*pb.RemoveVolumeResponse, error) {
	return &pb.RemoveVolumeResponse{}, s.removeVolume(ctx, req.GetRef(), true)
}

func (s imagesServer) removeVolume(ctx context.Context, name string, force bool) error {
	if err := rpcauth.CheckOwn(ctx, "volume", name); err != nil {
		return err
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return err
	}
	var neededErr error
	if _, err := os.Lstat(s.d.containers.VolumePath(name)); err == nil && !force { // only if the volume exists
		neededErr = checkVolumeUnneeded(ctx, a, name)
	}
	if users := volumeUsers(a)[name]; len(users) > 0 { // checked after asking the managers, which takes time
		return status.Errorf(codes.FailedPrecondition, "volume %s is used by %s: remove that first", name, users[0])
	}
	if neededErr != nil {
		return neededErr
	}
	err = s.d.deleteVolume(a, name)
	if err == nil {
		s.emitVolumeEvent("remove", name)
	}
	return engineErrorToStatus(err)
}

// deleteVolume deletes a volume, and records that this was intended.
func (d *daemon) deleteVolume(a *agent.Agent, name string) error {
	release := a.Volumes().Hold(name) // so that the missing directory is not reported as a loss of data
	defer release()
	err := d.containers.RemoveVolume(name)
	a.Volumes().Changed(name, err == nil)
	return err
}

// checkVolumeUnneeded returns an error if a service needs a volume, or has needed it and no manager answers.
func checkVolumeUnneeded(ctx context.Context, a *agent.Agent, name string) error {
	const force = "`swarmnet volume rm --force %[1]s` deletes its data all the same"
	needs, managerAnswered := a.Volumes().Needs(ctx, name)
	if service := needs.GetServices()[name]; service != "" {
		return status.Errorf(codes.FailedPrecondition, "volume %s is in use by service %s: "+force, name, service)
	}
	if _, lastService := a.Volumes().Report(name); !managerAnswered && lastService != "" {
		return status.Errorf(codes.FailedPrecondition,
			"volume %s may still be in use by service %s, and no manager answers: "+force, name, lastService)
	}
	return nil
}
