package containerd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/containerd/continuity/fs"

	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
)

// volume is a volume that is ready for a container.
type volume struct {
	model.Mount
	home   string // its directory on the node
	source string // the path that the container gets: home, or a mount of Engine.Mount

	onDevice bool
}

// volumes creates the missing volumes of a container, and returns all by their targets.
func (s Spec) volumes() (map[string]volume, error) {
	all := map[string]volume{}
	for _, m := range s.Task.Mounts {
		if m.Type != model.MountVolume {
			continue
		}
		device, err := s.Engine.deviceOf(m)
		v := volume{Mount: m, onDevice: device.Device != ""}
		if err == nil {
			v.home, err = s.Engine.ensureVolume(s.Task.ID, m)
		}
		if err != nil {
			return nil, aboutVolume(m, err)
		}
		v.source = v.home
		if needsMount(m, device) {
			v.source = s.Engine.mountPoint(s.Task.ID, m)
		}
		all[m.Target] = v
	}
	return all, nil
}

func aboutVolume(m model.Mount, err error) error {
	return fmt.Errorf("%s: %w", volumename.Of(m), err)
}

// filling returns the directory in the volume that receives the image's files first. If it exists, a crash has
// interrupted that. Its name has the node's, because nodes may share the volume.
func (v volume) filling() string {
	host, _ := os.Hostname()
	return filepath.Join(v.source, ".swarmnet-filling."+hashed(host))
}

func (v volume) needsFiles() bool { return !v.NoCopy && (isEmpty(v.source) || exists(v.filling())) }

func fillAll(all map[string]volume, root string) error {
	for _, v := range all {
		if !v.needsFiles() {
			continue
		}
		err := v.fill(root)
		if err != nil && v.onDevice {
			err = errors.New(err.Error()) // if the device is full, the node is not at fault
		}
		if err != nil {
			return aboutVolume(v.Mount, err)
		}
	}
	return nil
}

// fill gives an empty volume the files, owner and mode that the image in root has at the target. The volume's directory
// stays the same, because other containers may have mounted it.
func (v volume) fill(root string) error {
	lock, err := lockDir(v.home)
	if err != nil {
		return err
	}
	defer lock.Close()
	from, err := fs.RootPath(root, v.Target)
	if err != nil || !v.needsFiles() {
		return err
	}
	like, err := os.Stat(from)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = v.copyIn(from, like)
	}
	if err != nil && !errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("it cannot be filled with the image's files, which the option nocopy leaves out: %w", err)
	}
	return nil
}

func (v volume) copyIn(from string, like os.FileInfo) error {
	temp := v.filling()
	if err := os.RemoveAll(temp); err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	if err := fs.CopyDir(temp, from, fs.WithAllowXAttrErrors()); err != nil {
		return err
	}
	entries, err := os.ReadDir(temp)
	if err == nil && len(entries) > 0 {
		err = syncFS(temp)
	}
	if owner := like.Sys().(*syscall.Stat_t); err == nil {
		err = os.Chown(v.source, int(owner.Uid), int(owner.Gid))
	}
	if err == nil {
		err = os.Chmod(v.source, like.Mode())
	}
	for _, e := range entries {
		to := filepath.Join(v.source, e.Name())
		if _, missing := os.Lstat(to); err == nil && missing != nil {
			err = os.Rename(filepath.Join(temp, e.Name()), to)
		}
	}
	return err
}
