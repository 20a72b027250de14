package daemon

import (
	"cmp"
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/engine/docker"
	"github.com/swarmnet/swarmnet/internal/storage/hostpath"
	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// volumeUsers returns the names of the sandboxes and tasks that mount each volume.
func volumeUsers(a *agent.Agent) map[string][]string {
	users := map[string][]string{}
	for _, sb := range allSandboxes(a) {
		for _, m := range sb.Spec.Task.Mounts {
			if m.Type == swarmnet.MountVolume && !slices.Contains(users[m.Source], sb.Spec.Name) {
				users[m.Source] = append(users[m.Source], sb.Spec.Name)
			}
		}
	}
	return users
}

// volumeWriters returns the name of a running sandbox or task for each of some volumes that one may write to.
func volumeWriters(a *agent.Agent, names []string) map[string]string {
	writers := map[string]string{}
	for _, sb := range allSandboxes(a) {
		for _, name := range sb.Spec.Task.WritableVolumes() {
			if sb.State == swarmnet.SandboxRunning && slices.Contains(names, name) {
				writers[name] = sb.Spec.Name
			}
		}
	}
	return writers
}

func (s imagesServer) CreateVolume(ctx context.Context, req *pb.CreateVolumeRequest) (*pb.CreateVolumeResponse, error) {
	options := cmp.Or(wire.VolumeOptionsFromProto(req.GetOptions()), &swarmnet.VolumeOptions{})
	if err := cmp.Or(swarmnet.ValidateVolumeName(req.GetName()), options.Validate()); err != nil {
		return nil, badRequest(err)
	}
	if a, err := s.d.awaitAgent(ctx); err == nil { // otherwise the next agent finds the volume
		defer a.Volumes().Changed(req.GetName(), false)
	}
	err := s.d.containers.CreateVolume(req.GetName(), *options)
	if err == nil { // as in Docker, also if it has existed
		s.tellVolume("create", req.GetName())
	}
	return &pb.CreateVolumeResponse{}, imageError(err)
}

func (s imagesServer) tellVolume(action, name string) {
	s.d.local.Tell(local.Event{Kind: "volume", Action: action, ID: name, Name: name, Actor: "local"})
}

// unknownUser keeps a prune from a volume that a service may have come to need while no manager answers.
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
	return resp, imageError(err)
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
	resp, users := &pb.ListVolumesResponse{}, volumeUsers(a)
	ask := sync.OnceValues(func() (*pb.VolumeNeedsResponse, bool) { return a.Volumes().Needs(ctx) })
	for _, name := range names {
		if req.GetName() != "" && name != req.GetName() {
			continue
		}
		options, _ := s.d.containers.VolumeOptions(name) // a damaged one is listed, so that it can be removed
		report, last := a.Volumes().Report(name)
		m := &pb.Volume{
			Name: name, Path: s.d.containers.VolumePath(name), Users: users[name],
			Options: wire.VolumeOptionsToProto(&options), Report: wire.VolumeReportToProto(report),
		}
		if m.Users == nil {
			switch needs, known := ask(); {
			case needs.GetServices()[name] != "":
				m.Users = []string{"service " + needs.GetServices()[name]}
			case !known && last != "":
				m.Users = []string{"service " + last}
			case !known && (report.HasData || report.Writing):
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
	return resp, imageError(err)
}

func (s imagesServer) CheckVolumes(ctx context.Context, req *pb.VolumeNames) (*pb.CheckVolumesResponse, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	needs, known := a.Volumes().Needs(ctx, req.GetNames()...)
	out := &pb.CheckVolumesResponse{Warnings: needs.GetWarnings(), Writers: volumeWriters(a, req.GetNames())}
	out.CurrentOn = needs.GetCurrentOn()
	out.InDocker = s.onlyInDocker(ctx, req.GetNames())
	if !known {
		for _, name := range req.GetNames() {
			out.Warnings = append(out.Warnings,
				"no manager answers, so it is unknown whether another node has newer data of volume "+name)
		}
	}
	return out, nil
}

// onlyInDocker returns the directories of Docker's volumes that have files, while ours of the same name have none.
func (s imagesServer) onlyInDocker(ctx context.Context, names []string) map[string]string {
	if s.d.cfg.DockerSocket == dockerOff {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	dirs := map[string]string{}
	for _, name := range names {
		if swarmnet.ValidateVolumeName(name) != nil {
			continue
		}
		options, _ := s.d.containers.VolumeOptions(name)
		if options.Device != "" || s.d.containers.VolumeHasFiles(name) {
			continue
		}
		dir := docker.VolumeDir(ctx, s.d.cfg.DockerSocket, name)
		if hostpath.State(dir) == pb.PathState_PATH_STATE_PRESENT {
			dirs[name] = dir
		}
	}
	return dirs
}

func (s imagesServer) RemoveVolume(ctx context.Context, req *pb.ObjectRef) (*pb.RemoveVolumeResponse, error) {
	return &pb.RemoveVolumeResponse{}, s.removeVolume(ctx, req.GetRef(), false)
}

func (s imagesServer) ForceRemoveVolume(ctx context.Context, req *pb.ObjectRef) (*pb.RemoveVolumeResponse, error) {
	return &pb.RemoveVolumeResponse{}, s.removeVolume(ctx, req.GetRef(), true)
}

func (s imagesServer) removeVolume(ctx context.Context, name string, force bool) error {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return err
	}
	var needed error
	if _, err := os.Lstat(s.d.containers.VolumePath(name)); err == nil && !force {
		needed = checkUnneeded(ctx, a, name)
	}
	if by := volumeUsers(a)[name]; len(by) > 0 { // after the question to the managers, which takes time
		return status.Errorf(codes.FailedPrecondition, "volume %s is used by %s: remove that first", name, by[0])
	}
	if needed != nil {
		return needed
	}
	err = s.d.deleteVolume(a, name)
	if err == nil {
		s.tellVolume("remove", name)
	}
	return imageError(err)
}

// deleteVolume deletes a volume, and records that this was intended.
func (d *daemon) deleteVolume(a *agent.Agent, name string) error {
	release := a.Volumes().Hold(name)
	defer release()
	err := d.containers.RemoveVolume(name)
	a.Volumes().Changed(name, err == nil)
	return err
}

// checkUnneeded returns an error if a service needs a volume, or has needed it and no manager answers.
func checkUnneeded(ctx context.Context, a *agent.Agent, name string) error {
	const force = "`swarmnet volume rm --force %[1]s` deletes its data all the same"
	needs, known := a.Volumes().Needs(ctx, name)
	if service := needs.GetServices()[name]; service != "" {
		return status.Errorf(codes.FailedPrecondition, "volume %s is in use by service %s: "+force, name, service)
	}
	if _, last := a.Volumes().Report(name); !known && last != "" {
		return status.Errorf(codes.FailedPrecondition,
			"volume %s may still be in use by service %s, and no manager answers: "+force, name, last)
	}
	return nil
}
