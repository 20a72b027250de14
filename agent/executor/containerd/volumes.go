package containerd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet"
)

// VolumePath returns the directory of a volume.
func (cfg Config) VolumePath(name string) string { return filepath.Join(cfg.Volumes, name) }

// VolumeNames returns the names of this node's volumes, sorted.
func (cfg Config) VolumeNames() (names []string, err error) {
	entries, err := os.ReadDir(cfg.Volumes)
	for _, e := range entries {
		if swarmnet.ValidateVolumeName(e.Name()) == nil {
			names = append(names, e.Name())
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// RemoveVolume deletes a volume with its files.
func (cfg Config) RemoveVolume(name string) error {
	names, err := cfg.VolumeNames()
	if err != nil {
		return err
	}
	if !slices.Contains(names, name) {
		return fmt.Errorf("volume %q: %w: see `swarmnet volume ls`", name, ErrNotFound)
	}
	return cfg.withScratch(func(scratch string) error { return os.Rename(cfg.VolumePath(name), scratch) })
}

// withScratch locks the volumes against other processes, and calls use with a free path beside them. A volume is made
// and deleted under that path, so that a crash leaves no half of one.
func (cfg Config) withScratch(use func(path string) error) error {
	if err := os.MkdirAll(cfg.Volumes, 0o700); err != nil {
		return err
	}
	dir, err := os.Open(cfg.Volumes)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return err
	}
	scratch := cfg.VolumePath(".scratch")
	if err := os.RemoveAll(scratch); err != nil {
		return err
	}
	return errors.Join(use(scratch), dir.Sync(), os.RemoveAll(scratch))
}

// lacksVolume reports whether a mount names a volume that does not exist yet.
func (cfg Config) lacksVolume(m swarmnet.Mount) bool {
	return m.Type == swarmnet.MountVolume && unix.Access(cfg.VolumePath(m.Source), unix.F_OK) != nil
}

// makeVolume creates a volume with the files, owner and mode that the image in root has at the mount's target.
func (cfg Config) makeVolume(m swarmnet.Mount, root string) error {
	return cfg.withScratch(func(scratch string) error {
		from, err := fs.RootPath(root, m.Target)
		if err != nil || !cfg.lacksVolume(m) {
			return err
		}
		if _, err = os.Stat(from); errors.Is(err, os.ErrNotExist) {
			err = os.Mkdir(scratch, 0o755)
		} else if err = fs.CopyDir(scratch, from, fs.WithAllowXAttrErrors()); err == nil {
			err = syncFS(scratch)
		}
		if err != nil {
			return err
		}
		return os.Rename(scratch, cfg.VolumePath(m.Source))
	})
}
