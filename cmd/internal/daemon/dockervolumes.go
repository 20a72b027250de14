package daemon

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/plugins/docker"
	"github.com/swarmnet/swarmnet/internal/storage/hostpath"
	"github.com/swarmnet/swarmnet/model"
)

// volumesOnlyInDocker returns the directories of Docker's volumes that have files, while this node's volumes of the
// same name have none.
func (d *daemon) volumesOnlyInDocker(ctx context.Context, names []string) map[string]string {
	if d.cfg.DockerSocket == dockerOff {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	dirs := map[string]string{}
	for _, name := range names {
		if model.ValidateVolumeName(name) != nil {
			continue
		}
		options, _ := d.containers.VolumeOptions(name)
		// A volume with a device has its files there.
		if options.Device != "" || d.containers.VolumeHasFiles(name) {
			continue
		}
		dir := docker.DefaultVolumeDir(name) // it stays when Docker is uninstalled
		if !d.cfg.servesDockerSocket() {
			dir = docker.VolumeDir(ctx, d.cfg.DockerSocket, name)
		}
		if hostpath.State(dir) == model.BindFilled {
			dirs[name] = dir
		}
	}
	return dirs
}

// hasDockerStore reports whether the host may have volumes of Docker: it has an engine's socket, or a volume in the
// default place.
func (c Config) hasDockerStore() bool {
	if c.DockerSocket == dockerOff {
		return false
	}
	_, err := os.Stat(c.DockerSocket)
	hasEngine := err == nil && !c.servesDockerSocket()
	volumes, _ := filepath.Glob(docker.DefaultVolumeDir("*")) // the pattern is valid
	return hasEngine || len(volumes) > 0
}

// servesDockerSocket reports whether Docker's socket leads to this daemon, which knows nothing of Docker's volumes.
func (c Config) servesDockerSocket() bool {
	theirs, err := os.Stat(c.DockerSocket)
	if err != nil {
		return false
	}
	ours, err := os.Stat(c.ownDockerSocket())
	return err == nil && os.SameFile(theirs, ours)
}

// checkNotInDocker refuses a sandbox that would get an empty volume, although Docker has data of that name.
func (d *daemon) checkNotInDocker(ctx context.Context, t model.TaskSpec) error {
	var names []string
	for _, m := range t.Mounts {
		isCache := m.Scratch() || strings.HasPrefix(m.Source, "buildx_buildkit_") // each engine has its own builder
		hasDevice := m.Volume != nil && m.Volume.Device != ""
		if m.Type == model.MountVolume && !isCache && !hasDevice {
			names = append(names, m.Source)
		}
	}
	dirs := d.volumesOnlyInDocker(ctx, names)
	for _, name := range names {
		if dir := dirs[name]; dir != "" {
			return status.Error(codes.FailedPrecondition, model.InDockerError(name, d.cfg.Hostname, dir).Error())
		}
	}
	return nil
}
