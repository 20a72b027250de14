package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Tools such as Portainer's agent bind model.DockerVolumes to browse volumes. They get a directory of links,
// NAME/_data, into a second bind below it. Unlike mounts, links also reach a container that runs already.
const (
	viewName  = ".docker"   // of that directory, in Config.Volumes
	viewStore = ".swarmnet" // the mount point of Config.Volumes in it
)

// showsVolumes reports whether a mount gets this node's volumes in place of Docker's. If the host has Docker's, only a
// container with the daemon's socket does, because its tool sees our volumes in the API.
func (s Spec) showsVolumes(m model.Mount) bool {
	ourSocket := func(m model.Mount) bool { return m.DockerAPI != "" }
	return m.Source == model.DockerVolumes && (slices.ContainsFunc(s.Task.Mounts, ourSocket) || !exists(m.Source))
}

// createView makes the directory of links. From then on, withScratch keeps it up to date.
func (cfg Config) createView() error {
	return cfg.withScratch(func(string) error {
		return os.MkdirAll(filepath.Join(cfg.Volumes, viewName, viewStore), 0o700)
	})
}

// updateView gives each volume its link, and removes the others. The caller has locked the volumes.
func (cfg Config) updateView() error {
	view := Config{Volumes: cfg.VolumePath(viewName)}
	if !exists(view.Volumes) {
		return nil
	}
	names, err := cfg.VolumeNames()
	if err != nil {
		return err
	}
	shown, err := view.VolumeNames()
	for _, name := range shown {
		if _, kept := slices.BinarySearch(names, name); !kept {
			err = errors.Join(err, os.RemoveAll(view.VolumePath(name)))
		}
	}
	for _, name := range names {
		link := filepath.Join(view.Volumes, name, "_data")
		if _, missing := os.Lstat(link); missing != nil {
			err = errors.Join(err, os.MkdirAll(view.VolumePath(name), 0o700),
				os.Symlink(filepath.Join("..", viewStore, name), link))
		}
	}
	return err
}
