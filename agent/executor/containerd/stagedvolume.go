package containerd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// stagedPrefix begins the directories in Config.Volumes that imports fill.
const stagedPrefix = ".staged."

// StageVolume returns an empty directory for InstallVolume.
func (cfg Config) StageVolume() (string, error) {
	dir := cfg.VolumePath(stagedPrefix + model.NewID())
	if err := os.MkdirAll(cfg.Volumes, 0o700); err != nil {
		return "", err
	}
	return dir, mkdirForAll(dir)
}

// DropStagedVolumes deletes all directories of StageVolume.
func (cfg Config) DropStagedVolumes() error {
	dirs, err := filepath.Glob(cfg.VolumePath(stagedPrefix + "*"))
	for _, dir := range dirs {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

// VolumeHasFiles reports whether a volume exists and is not empty.
func (cfg Config) VolumeHasFiles(name string) bool {
	return exists(cfg.VolumePath(name)) && !isEmpty(cfg.VolumePath(name))
}

// InstallVolume makes a staged directory a volume, unless check fails while the volumes are locked. If the volume has
// files, they are kept in the volume former.
func (cfg Config) InstallVolume(name string, labels map[string]string, staged string, check func() error,
) (former string, err error) {
	dir := cfg.VolumePath(name)
	err = cfg.withScratch(func(string) error {
		if err := check(); err != nil {
			return err
		}
		if err := cfg.forgetFilling(name); err != nil {
			return err
		}
		if has, _ := cfg.VolumeOptions(name); len(labels) == 0 {
			labels = has.Labels
		}
		if cfg.VolumeHasFiles(name) {
			former = fmt.Sprintf("%.100s.before-%s", name, time.Now().UTC().Format("20060102-150405.000"))
			if err := cfg.replaceVolume(name, staged, former, renameWithFlags); err != nil {
				return fmt.Errorf("cannot replace volume %s (%w): remove it first", name, err)
			}
		} else if err := unix.Rename(staged, dir); err != nil { // os.Rename refuses to replace an empty directory
			return err
		}
		return cfg.putVolume(name, model.VolumeOptions{Labels: labels}, "")
	})
	return former, err
}
