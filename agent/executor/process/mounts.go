package process

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// mounter builds the workload's view of the files.
type mounter struct {
	own      []uint64 // devices of the file systems that only this workload has
	readOnly []int    // open mounts that become read-only when all mount points in them exist
}

// mountAll sets up the calling process's own mount namespace. The working directory must be the task's. Afterwards only
// relative paths lead there.
func mountAll(spec shimSpec) error {
	// Unmounts on the host still affect this namespace. Otherwise it would keep removed file systems and sandboxes
	// alive.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("keep the mounts apart: %w", err)
	}
	sources := map[string]int{} // by target; they are opened first, because a source may be hidden
	for _, m := range spec.Mounts {
		if m.Type != model.MountBind {
			continue
		}
		tree, err := cloneTree(m.Source)
		if err != nil {
			return model.CauseMount.Of(m.Source).Errorf("mount source %s on this node: %w", m.Source, err)
		}
		defer unix.Close(tree)
		sources[m.Target] = tree
	}
	// If other mounts hide parts of /proc, a user namespace may not mount a new one. Then the old one stays, with
	// other process ids.
	_ = unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	if err := mountSysNet(); err != nil {
		return fmt.Errorf("cannot show the task's interfaces in /sys: %w", err)
	}
	if err := mountEtc("."); err != nil {
		return err
	}
	var v mounter
	if err := v.mountDev(); err != nil {
		return fmt.Errorf("cannot make the task's /dev: %w", err)
	}
	for _, path := range append(spec.Hidden, nscdDir) {
		if err := v.hide(path); err != nil {
			return fmt.Errorf("cannot hide %s from the task: %w", path, err)
		}
	}
	slices.SortFunc(spec.Mounts, func(a, b model.Mount) int { return cmp.Compare(a.Target, b.Target) })
	for _, m := range spec.Mounts {
		if err := v.mount(m, sources[m.Target]); err != nil {
			return fmt.Errorf("cannot mount on %s: %w", m.Target, err)
		}
	}
	for _, fd := range v.readOnly {
		if err := cmp.Or(remountReadOnly(fmt.Sprint("/proc/self/fd/", fd)), unix.Close(fd)); err != nil {
			return fmt.Errorf("cannot make a mount read-only: %w", err)
		}
	}
	return nil
}

// mountSysNet makes /sys show the interfaces of this network namespace: a sysfs has those of the one that mounted it.
// The rest of /sys stays, with the mounts in it. As with /proc, a user namespace may not be allowed a new one.
func mountSysNet() error {
	const class, devices = "/class/net", "/devices/virtual/net"
	const fresh = "/sys" + class // its own part covers it below
	const inert = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	var st unix.Statfs_t
	_ = unix.Statfs(fresh, &st) // without /sys, the mount fails, too
	if unix.Mount("sysfs", fresh, "sysfs", uintptr(st.Flags)&unix.MS_RDONLY|inert, "") != nil {
		return nil
	}
	if err := bind(fresh+devices, "/sys"+devices); err != nil {
		return err
	}
	return bind(fresh+class, fresh)
}

// hide covers a directory with an empty one, and any other file with /dev/null.
func (v *mounter) hide(path string) error {
	switch st, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !st.IsDir():
		return bind(os.DevNull, path)
	}
	return v.tmpfs(path, model.TmpfsOptions{Mode: 0o755}, true)
}

// mount makes one of the workload's mounts. source is the tree of a bind mount.
func (v *mounter) mount(m model.Mount, source int) error {
	st := unix.Stat_t{Mode: unix.S_IFDIR}
	if m.Type == model.MountBind {
		if err := unix.Fstat(source, &st); err != nil {
			return err
		}
	}
	if err := v.mountPoint(m.Target, st.Mode&unix.S_IFMT == unix.S_IFDIR); err != nil {
		return err
	}
	if m.Type == model.MountTmpfs {
		return v.tmpfs(m.Target, m.Tmpfs, m.ReadOnly)
	}
	err := unix.MoveMount(source, "", unix.AT_FDCWD, m.Target, unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_SYMLINKS)
	if err != nil || !m.ReadOnly {
		return err
	}
	readOnly := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	err = unix.MountSetattr(unix.AT_FDCWD, m.Target, unix.AT_RECURSIVE, &readOnly)
	if errors.Is(err, unix.ENOSYS) { // before Linux 5.12; mounts below the source stay writable
		return remountReadOnly(m.Target)
	}
	return err
}

// mountPoint checks a target. It creates a missing one only if this does not change the host's files.
func (v *mounter) mountPoint(path string, dir bool) error {
	switch st, err := os.Stat(path); {
	case err == nil && st.IsDir() == dir:
		return nil
	case err == nil && dir:
		return unix.ENOTDIR
	case err == nil:
		return unix.EISDIR
	case !errors.Is(err, fs.ErrNotExist):
		return errors.Unwrap(err)
	}
	parent := filepath.Dir(path)
	if err := v.mountPoint(parent, true); err != nil {
		return err
	}
	switch {
	case !slices.Contains(v.own, device(parent)):
		return errors.New("it does not exist on this node: create it, or mount a tmpfs on a directory above it")
	case dir:
		return os.Mkdir(path, 0o755)
	}
	return unix.Mknod(path, unix.S_IFREG|0o644, 0)
}

func (v *mounter) tmpfs(path string, o model.TmpfsOptions, readOnly bool) error {
	flags, data := uintptr(unix.MS_NOSUID|unix.MS_NODEV), fmt.Sprintf("mode=%o", cmp.Or(o.Mode, 0o1777))
	if !o.Exec {
		flags |= unix.MS_NOEXEC
	}
	if o.SizeBytes != 0 {
		data += fmt.Sprint(",size=", o.SizeBytes)
	}
	if o.UID != 0 || o.GID != 0 {
		data += fmt.Sprintf(",uid=%d,gid=%d", o.UID, o.GID)
	}
	if err := unix.Mount("tmpfs", path, "tmpfs", flags, data); err != nil {
		return err
	}
	v.own = append(v.own, device(path))
	if !readOnly {
		return nil
	}
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	v.readOnly = append(v.readOnly, fd)
	return err
}

// device returns the number of the file system with path, or 0.
func device(path string) uint64 {
	var st unix.Stat_t
	_ = unix.Stat(path, &st)
	return st.Dev
}

func cloneTree(path string) (int, error) {
	return unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE)
}

// bind mounts from over to. If to is a link, it covers the link itself, because the link's target may be replaced or
// hidden later.
func bind(from, to string) error {
	tree, err := cloneTree(from)
	if err == nil {
		defer unix.Close(tree)
		err = unix.MoveMount(tree, "", unix.AT_FDCWD, to, unix.MOVE_MOUNT_F_EMPTY_PATH)
	}
	if err != nil {
		return fmt.Errorf("mount %s over %s: %w", from, to, err)
	}
	return nil
}

// remountReadOnly makes one mount read-only in this namespace, and keeps its other flags.
func remountReadOnly(path string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return err
	}
	kept := uintptr(st.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC)
	return unix.Mount("", path, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|kept, "")
}
