package agent

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/swarmnet/swarmnet/model"
)

// checkNotInDocker returns an error if a service's task would create an empty volume, although Docker has data of that
// name on this host. The managers refuse such a service, but not for a node that was away or has joined since. A volume
// that exists is not checked, because a task may have emptied it.
func (v *Volumes) checkNotInDocker(t model.Task) error {
	cfg := v.a.cfg
	if t.Standalone() || cfg.DockerVolumes == nil || cfg.Workloads.Containers == nil {
		return nil
	}
	for _, m := range t.Spec.Mounts {
		hasDevice := m.Volume != nil && m.Volume.Device != ""
		if m.Type != model.MountVolume || m.Unnamed() || m.Anonymous() || m.Scratch() || hasDevice {
			continue
		}
		if _, err := os.Lstat(cfg.Workloads.Containers.VolumePath(m.Source)); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if dir := cfg.DockerVolumes(context.Background(), []string{m.Source})[m.Source]; dir != "" {
			return model.InDockerError(m.Source, cfg.Hostname, dir)
		}
	}
	return nil
}
