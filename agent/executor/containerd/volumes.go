package containerd

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// Config.Volumes has a directory for each named volume. Its other entries begin with a dot, which no name does.
const (
	optionsPrefix = ".options." // a file with the settings of a volume
	fillingPrefix = ".filling." // a file that lists what images have given to an anonymous volume
	taskPrefix    = ".task."    // see TaskDir
	mountPrefix   = ".mount."   // a mount point for a container that is about to start
	tmpfsPrefix   = ".tmpfs."   // the mount point of a volume in memory
	scratchName   = ".scratch"  // see withScratch
	imagePoint    = ".image"    // where the files of images are mounted, each in its own mount namespace
)

// ErrExists means that a volume exists with other settings.
var ErrExists = errors.New("it exists with other options")

// hashed returns a short file name for any text.
func hashed(text string) string { return fmt.Sprintf("%.12x", sha256.Sum256([]byte(text))) }

// VolumePath returns the directory of a volume.
func (cfg Config) VolumePath(name string) string { return filepath.Join(cfg.Volumes, name) }

// TaskDir returns the directory on disk for the files that end with a task's container, such as its unnamed volumes.
func (cfg Config) TaskDir(id model.TaskID) string { return cfg.VolumePath(taskPrefix + string(id)) }

func (cfg Config) optionsFile(name string) string {
	return cfg.VolumePath(optionsPrefix + hashed(name))
}

// VolumeNames returns the names of this node's volumes, sorted.
func (cfg Config) VolumeNames() (names []string, err error) {
	entries, err := os.ReadDir(cfg.Volumes)
	for _, e := range entries {
		if model.ValidateVolumeName(e.Name()) == nil {
			names = append(names, e.Name())
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// VolumeOptions returns the settings of a volume. They are zero if it does not exist.
func (cfg Config) VolumeOptions(name string) (o model.VolumeOptions, err error) {
	text, err := os.ReadFile(cfg.optionsFile(name))
	if errors.Is(err, os.ErrNotExist) || !exists(cfg.VolumePath(name)) {
		return o, nil
	}
	if err == nil && json.Unmarshal(text, &o) != nil {
		err = fmt.Errorf("the options of volume %s are damaged: remove it, and create it again", name)
	}
	return o, err
}

// exists does not ask the server of a file system that is mounted on path, because its callers hold locks.
func exists(path string) bool {
	return unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, 0, new(unix.Statx_t)) == nil
}

func isEmpty(dir string) bool {
	f, err := os.OpenFile(dir, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = f.Readdirnames(1)
	return err == io.EOF
}

// CreateVolume creates an empty volume. It may exist already, unless o asks for other options.
func (cfg Config) CreateVolume(name string, o model.VolumeOptions) error {
	return cfg.withScratch(func(string) error {
		if !exists(cfg.VolumePath(name)) {
			return cfg.putVolume(name, o, "")
		}
		has, err := cfg.VolumeOptions(name)
		if err == nil && o.Device != "" && !sameDevice(has, o) {
			return fmt.Errorf("volume %s: %w: remove it first", name, ErrExists)
		}
		return err
	})
}

func sameDevice(a, b model.VolumeOptions) bool {
	return a.Type == b.Type && a.Device == b.Device && a.Options == b.Options
}

// putVolume stores the settings of a volume, and then makes its directory. If the directory from exists, that is moved
// instead. The caller has locked the volumes.
func (cfg Config) putVolume(name string, o model.VolumeOptions, from string) (err error) {
	if o.Device == "" && len(o.Labels) == 0 {
		err = os.RemoveAll(cfg.optionsFile(name))
	} else {
		text, _ := json.Marshal(o) // texts cannot fail
		err = atomicfile.Write(cfg.optionsFile(name), text, 0o600, atomicfile.SyncFile)
	}
	if err != nil || exists(cfg.VolumePath(name)) {
		return err
	}
	if exists(from) {
		return os.Rename(from, cfg.VolumePath(name))
	}
	return mkdirForAll(cfg.VolumePath(name))
}

// mkdirForAll makes a directory that every user can read, whatever the umask is.
func mkdirForAll(path string) error {
	if err := os.Mkdir(path, 0o755); err != nil {
		return err
	}
	return os.Chmod(path, 0o755)
}

// ensureVolume makes sure that the volume of a task's mount exists, and returns its directory. The mount's device takes
// the place of the volume's, so that a new server or password rolls out. It never hides files of the node.
func (cfg Config) ensureVolume(id model.TaskID, m model.Mount) (dir string, err error) {
	unnamed := filepath.Join(cfg.TaskDir(id), hashed(m.Target))
	if m.Unnamed() {
		dir = unnamed
		if err = os.MkdirAll(cfg.TaskDir(id), 0o700); err == nil && !exists(dir) {
			err = mkdirForAll(dir)
		}
		return dir, err
	}
	var want model.VolumeOptions
	if m.Volume != nil {
		want = *m.Volume
	}
	if OwnsVolume(id, m) {
		labels := map[string]string{model.AnonymousVolumeLabel: ""}
		maps.Copy(labels, want.Labels)
		want.Labels = labels
	}
	dir = cfg.VolumePath(m.Source)
	if want.Device == "" && exists(dir) {
		return dir, nil
	}
	return dir, cfg.withScratch(func(string) error {
		has, err := cfg.VolumeOptions(m.Source)
		switch {
		case err != nil || exists(dir) && (want.Device == "" || sameDevice(has, want)):
			return err
		case exists(dir) && !isEmpty(dir):
			return fmt.Errorf("it has files on this node, which %s would hide: remove it, or choose another name",
				want.Device)
		}
		return cfg.putVolume(m.Source, want, unnamed)
	})
}

// RemoveVolume deletes a volume with its files. Those on its device stay.
func (cfg Config) RemoveVolume(name string) error {
	names, err := cfg.VolumeNames()
	if err != nil {
		return err
	}
	if !slices.Contains(names, name) {
		return fmt.Errorf("volume %q: %w: see `swarmnet volume ls`", name, ErrNotFound)
	}
	return cfg.withScratch(func(scratch string) error {
		err := os.Rename(cfg.VolumePath(name), scratch)
		if removedMeanwhile := errors.Is(err, os.ErrNotExist); err != nil && !removedMeanwhile {
			return err
		}
		return errors.Join(os.RemoveAll(cfg.optionsFile(name)), cfg.forgetFilling(name))
	})
}

// withScratch locks the volumes against other processes, and calls use with a free path beside them. A volume is
// deleted under that path, so that a crash leaves no half of one.
func (cfg Config) withScratch(use func(path string) error) error {
	if err := os.MkdirAll(cfg.Volumes, 0o700); err != nil {
		return err
	}
	dir, err := lockDir(cfg.Volumes)
	if err != nil {
		return err
	}
	defer dir.Close()
	scratch := cfg.VolumePath(scratchName)
	if err := os.RemoveAll(scratch); err != nil {
		return err
	}
	if err := cfg.finishReplacing(); err != nil {
		return err
	}
	return errors.Join(use(scratch), dir.Sync(), os.RemoveAll(scratch), cfg.updateView())
}

// lockDir locks a directory against other processes until the file is closed.
func lockDir(path string) (*os.File, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		dir.Close()
		return nil, err
	}
	return dir, nil
}
