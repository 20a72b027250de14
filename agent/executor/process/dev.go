package process

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// mountDev gives the workload a copy of /dev, so that it cannot delete or replace the host's device files. A user
// namespace may not create devices. It gets the host's /dev read-only, in which the devices still work.
func (v *mounter) mountDev() error {
	const at = "dev" // in the task's directory
	if err := os.Mkdir(at, 0o755); err != nil {
		return err
	}
	defer os.Remove(at)
	if err := unix.Mount("tmpfs", at, "tmpfs", unix.MS_NOSUID, "mode=755,size=64m"); err != nil {
		return err
	}
	err := copyDev(at)
	if err == nil {
		v.own = append(v.own, device(at))
		return unix.Mount(at, "/dev", "", unix.MS_MOVE, "")
	}
	if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, unix.EOVERFLOW) { // EOVERFLOW: the namespace has no users
		return err
	}
	if err := unix.Unmount(at, unix.MNT_DETACH); err != nil {
		return err
	}
	if err := bind("/dev", "/dev"); err != nil {
		return err
	}
	return remountReadOnly("/dev")
}

func copyDev(at string) error {
	entries, err := os.ReadDir("/dev")
	if err != nil {
		return err
	}
	defer unix.Umask(unix.Umask(0))
	// The host's devices may all be mounts, so the first one proves nothing about the right to create others.
	if err := unix.Mknod(filepath.Join(at, "null"), unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))); err != nil {
		return err
	}
	dev := device("/dev")
	for _, e := range entries {
		if e.Name() == "null" {
			continue
		}
		err := copyDevEntry(filepath.Join("/dev", e.Name()), filepath.Join(at, e.Name()), e.Type(), dev)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // otherwise it was just unplugged
			return err
		}
	}
	return nil
}

// copyDevEntry copies a device or link. Directories stay the host's: read-only, unless they are file systems of their
// own like /dev/pts and /dev/shm. dev is the file system of /dev.
func copyDevEntry(from, to string, typ fs.FileMode, dev uint64) error {
	var st unix.Stat_t
	if err := unix.Lstat(from, &st); err != nil {
		return err
	}
	if typ&fs.ModeDevice != 0 && st.Dev == dev {
		if err := unix.Mknod(to, st.Mode, int(st.Rdev)); err != nil {
			return err
		}
		return unix.Lchown(to, int(st.Uid), int(st.Gid))
	}
	if err := mirror(from, to, typ); err != nil || !typ.IsDir() || st.Dev != dev {
		return err
	}
	return remountReadOnly(to)
}
