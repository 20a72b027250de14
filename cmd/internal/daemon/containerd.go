package daemon

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/distro"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
)

// volumesName is the entry of the data directory with the volumes.
const volumesName = "volumes"

// containerdCheckTimeout bounds the time by which a hanging containerd delays the daemon's start.
const containerdCheckTimeout = 3 * time.Second

// checkContainerd checks whether containerd runs, and lets the engine list its containers.
func checkContainerd(ctx context.Context, e *containerd.Engine) error {
	ctx, cancel := context.WithTimeout(ctx, containerdCheckTimeout)
	defer cancel()
	return e.Look(ctx)
}

// newContainerd returns this node's container engine. It has no information about containerd until checkContainerd is
// called.
func (c Config) newContainerd() *containerd.Engine {
	if c.Containerd != "" {
		c.Containerd = absPath(c.Containerd)
	}
	return containerd.New(containerd.Config{
		Socket: c.Containerd, Cgroup: cgroup.Containers(c.DataDir),
		Snapshotter: c.Snapshotter, OCIRuntime: c.OCIRuntime,
		Volumes:    filepath.Join(absPath(c.DataDir), volumesName),
		Registries: registry.Client{Insecure: c.InsecureRegistries, Mirrors: c.RegistryMirrors}.Watched(c.Logger),
	})
}

// containerdFacts returns doctor's input about containerd. running is the daemon's engine, or nil. If it is set, the
// snapshotter is inspected through it.
func (c Config) containerdFacts(ctx context.Context, running *containerd.Engine) *doctor.Containerd {
	e := c.newContainerd()
	defer e.Close()
	if err := checkContainerd(ctx, e); err != nil {
		facts := &doctor.Containerd{Err: err.Error()}
		if _, err := exec.LookPath("containerd"); err != nil {
			facts.Install = distro.Install("containerd")
		}
		return facts
	}
	ctx, cancel := context.WithTimeout(ctx, containerdCheckTimeout)
	defer cancel()
	s, _ := cmp.Or(running, e).InspectSnapshotter(ctx) // other checks report a full or a slow disk
	facts := &doctor.Containerd{
		Version: e.Version(), Snapshotter: s.Name, Fallback: s.Fallback, SnapshotterErr: s.Fault,
		Crun: c.OCIRuntime == containerd.Crun,
	}
	if facts.Crun {
		facts.CrunErr, facts.CrunCure = crunFault()
	}
	return facts
}

// crunFault returns the reason why crun cannot start any container on this host, and the fix. Both are empty if it can.
func crunFault() (fault, cure string) {
	if _, err := exec.LookPath(containerd.Crun); err != nil {
		return "crun is not installed", distro.Install(containerd.Crun)
	}
	controllers, _ := os.ReadFile("/sys/fs/cgroup/unified/cgroup.controllers") // only a host with both versions has it
	if len(controllers) > 0 {
		return "crun does not support hybrid cgroups (controllers in both v1 and v2)",
			"boot with systemd.unified_cgroup_hierarchy=1"
	}
	return "", ""
}

// removeImages removes all images. The containers must be removed first. Volumes stay, because they hold the users'
// data.
func removeImages(ctx context.Context, e *containerd.Engine) error {
	_ = os.Remove(e.Volumes) // if it is empty
	if e.Version() == "" {   // containerd does not answer
		return nil
	}
	if err := e.RemoveDownloads(ctx); err != nil {
		return err
	}
	for {
		all, err := e.Images(ctx)
		if err != nil || len(all) == 0 {
			return err
		}
		const force = true
		if err := e.RemoveImage(ctx, all[0].Ref.String(), force); err != nil {
			return err
		}
	}
}
