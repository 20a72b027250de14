package process

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// Start scripts add lines to /etc/hosts. A VPN client names its server in /etc/resolv.conf, and all workloads in its
// network namespace must see that. A container's etcFiles are alone in a small tmpfs, so that they cannot fill the
// node's /run. As with secrets, the daemon has it mounted in the task's directory only until the workload has its own
// mounts.
const (
	resolvFile    = "resolv.conf"
	nameFilesDir  = "resolv"
	nameFilesSize = 16 << 20
	maxResolvConf = 64 << 10 // of a shared file, this much is copied; up to level 6, it was the size of the tmpfs
)

// networkOwner returns the process whose resolv.conf a workload shares, or 0.
func (e *Executor) networkOwner(spec executor.Spec) int {
	if owner := e.Status(spec.NetworkOf); owner.Phase == executor.Running {
		return owner.PID
	}
	return 0
}

// mountNameFiles covers the plain etcFiles in a task's directory.
func mountNameFiles(dir string, spec executor.Spec, owner int) error {
	own := etcFiles[:]
	if owner != 0 {
		own = slices.DeleteFunc(slices.Clone(own), func(name string) bool { return name == resolvFile })
		if err := shareResolvConf(filepath.Join(dir, resolvFile), owner); err != nil {
			return fmt.Errorf("cannot mount its /etc/resolv.conf: %w", err)
		}
	}
	if spec.Container == nil || spec.Container.ReadOnly {
		return nil
	}
	if err := boundFiles(dir, own); err != nil {
		return fmt.Errorf("cannot mount its files of /etc: %w", err)
	}
	return nil
}

// boundFiles covers some files of dir with copies in a tmpfs.
func boundFiles(dir string, names []string) error {
	tmpfs := filepath.Join(dir, nameFilesDir)
	if err := os.Mkdir(tmpfs, 0o700); err != nil {
		return err
	}
	const flags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := unix.Mount("tmpfs", tmpfs, "tmpfs", flags, fmt.Sprint("mode=700,size=", nameFilesSize)); err != nil {
		return err
	}
	for _, name := range names {
		plain, bounded := filepath.Join(dir, name), filepath.Join(tmpfs, name)
		content, err := os.ReadFile(plain)
		if err != nil {
			return err
		}
		if len(content) > nameFilesSize/2 { // the huge hosts file of a host stays read-only
			continue
		}
		if err := errors.Join(os.WriteFile(bounded, content, 0o644), os.Chmod(bounded, 0o644)); err != nil {
			return err
		}
		if err := unix.Mount(bounded, plain, "", unix.MS_BIND, ""); err != nil {
			return err
		}
	}
	return nil
}

// boundedFiles returns the etcFiles of a task's directory that can be written, but not without a limit.
func boundedFiles(dir string) []string {
	return slices.DeleteFunc(slices.Clone(etcFiles[:]), func(name string) bool {
		var fs unix.Statfs_t
		err := unix.Statfs(filepath.Join(dir, name), &fs)
		size := fs.Blocks * uint64(fs.Bsize)
		bounded := size == nameFilesSize || size == maxResolvConf
		return err != nil || !bounded || fs.Flags&unix.ST_RDONLY != 0
	})
}

// shareResolvConf mounts the file that a process sees. The plain file gets its content, too, because containerd may not
// see the daemon's mounts.
func shareResolvConf(file string, pid int) error {
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil {
		return err
	}
	defer ns.Close()
	var tree int
	var content []byte
	err = netns.WithOwnMounts(ns, func() (err error) {
		tree, content, err = cloneFile("/etc/" + resolvFile)
		return err
	})
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	if err := os.WriteFile(file, content, 0o644); err != nil {
		return err
	}
	return unix.MoveMount(tree, "", unix.AT_FDCWD, file, unix.MOVE_MOUNT_F_EMPTY_PATH)
}

// cloneFile returns a detached mount of a regular file, and the beginning of its content. It follows no links of
// proc(5), which would lead out of a container.
func cloneFile(path string) (tree int, content []byte, err error) {
	const flags = unix.O_RDONLY | unix.O_NONBLOCK | unix.O_NOCTTY | unix.O_CLOEXEC
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return 0, nil, errNoRegularFile
	}
	fd, err := unix.Openat2(unix.AT_FDCWD, path, &unix.OpenHow{Flags: flags, Resolve: unix.RESOLVE_NO_MAGICLINKS})
	if err != nil {
		return 0, nil, err
	}
	f := os.NewFile(uintptr(fd), path)
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() { // it was replaced meanwhile
		return 0, nil, errNoRegularFile
	}
	content, err = io.ReadAll(io.LimitReader(f, maxResolvConf))
	if err != nil {
		return 0, nil, err
	}
	tree, err = unix.OpenTree(fd, "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
	return tree, content, err
}

var errNoRegularFile = errors.New("that of its network's owner is not a regular file")
