package process

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// A VPN client names its server in /etc/resolv.conf, and all workloads in its network namespace must see that. A
// container's file is alone in a small tmpfs, so that it cannot fill the node's /run. As with secrets, the daemon has
// it mounted in the task's directory only until the workload has its own mount.
const (
	resolvFile    = "resolv.conf"
	resolvDir     = "resolv"
	maxResolvConf = 64 << 10
)

// networkOwner returns the process whose resolv.conf a workload shares, or 0.
func (e *Executor) networkOwner(spec executor.Spec) int {
	if owner := e.Status(spec.NetworkOf); owner.Phase == executor.Running {
		return owner.PID
	}
	return 0
}

// mountResolvConf covers the plain file in a task's directory. It reports whether the size of the result is bounded.
func mountResolvConf(dir string, spec executor.Spec, owner int) (bounded bool, err error) {
	file := filepath.Join(dir, resolvFile)
	switch {
	case owner != 0:
		err = shareResolvConf(file, owner)
	case spec.Container != nil && !spec.Container.ReadOnly:
		err = boundResolvConf(file, spec.ResolvConf)
	}
	if err != nil {
		return false, fmt.Errorf("cannot mount its /etc/resolv.conf: %w", err)
	}
	var fs unix.Statfs_t
	err = unix.Statfs(file, &fs)
	return fs.Blocks*uint64(fs.Bsize) == maxResolvConf && fs.Flags&unix.ST_RDONLY == 0, err
}

func boundResolvConf(file, content string) error {
	if len(content) > maxResolvConf {
		return nil
	}
	dir := filepath.Join(filepath.Dir(file), resolvDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	const flags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := unix.Mount("tmpfs", dir, "tmpfs", flags, fmt.Sprint("mode=700,size=", maxResolvConf)); err != nil {
		return err
	}
	inside := filepath.Join(dir, resolvFile)
	if err := errors.Join(os.WriteFile(inside, []byte(content), 0o644), os.Chmod(inside, 0o644)); err != nil {
		return err
	}
	return unix.Mount(inside, file, "", unix.MS_BIND, "")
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
