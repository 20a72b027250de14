package resume

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
)

// CheckStorage returns an error if a task's data is missing, or if a slot writes to storage that other nodes may reach.
// A user may have released that slot while the node was off. It may block on a network file system. reports
// are those of the volumes before the boot.
func CheckStorage(t model.Task, volumes inventory.Store, reports map[string]model.VolumeReport) error {
	for _, m := range t.Spec.Mounts {
		alone := model.TaskSpec{Mounts: []model.Mount{m}}
		if !alone.HasData() || m.BindsDockerSocket() {
			continue
		}
		path := m.Source
		if m.Type == model.MountVolume {
			dir := volumes.VolumePath(m.Source)
			options, err := volumes.VolumeOptions(m.Source)
			if err != nil {
				return err
			}
			files, err := os.ReadDir(dir)
			dispensable := m.Anonymous() && (m.Scratch() || reports[m.Source].Pristine)
			if dispensable && errors.Is(err, os.ErrNotExist) {
				continue
			}
			hadData := reports[m.Source].HasData && !dispensable
			if err != nil || len(files) == 0 && hadData && options.Device == "" {
				return fmt.Errorf("the data of %s is missing", volumename.Of(m))
			}
			path = cmp.Or(options.Device, dir)
		}
		if t.Slot != 0 && !m.ReadOnly && (m.Volume.Remote() || !isLocal(path)) {
			return fmt.Errorf("%s is not on a local disk", m.Source)
		}
	}
	return nil
}

// zfsMagic is not in the kernel's headers.
const zfsMagic = 0x2fc12fc1

// isLocal reports whether a path exists, on a file system that only one host mounts.
func isLocal(path string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(path, &fs) != nil {
		return false
	}
	switch uint32(fs.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC,
		unix.BCACHEFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, zfsMagic:
		return true
	}
	return false
}
