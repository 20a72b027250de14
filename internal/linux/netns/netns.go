// Package netns creates, enters and removes network namespaces (network_namespaces(7)). A bind mount of its nsfs file
// keeps a namespace alive, as with `ip netns`. No other package calls setns or unshare.
package netns

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// Do calls fn on a separate thread in the network namespace at path. An empty path means the caller's own. Sockets
// that fn opens stay in that namespace. fn must not start goroutines that expect to be in it.
func Do(path string, fn func() error) error {
	if path == "" {
		return fn()
	}
	h, err := Open(path)
	if err != nil {
		return err
	}
	defer h.Close()
	return h.Do(fn)
}

// Handle is an open network namespace.
type Handle struct{ f *os.File }

// Open opens the namespace at path. If there is none, the error is fs.ErrNotExist.
func Open(path string) (*Handle, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0) // os.Open would register it with the poller
	if err != nil {
		return nil, fmt.Errorf("network namespace: %w", &fs.PathError{Op: "open", Path: path, Err: err})
	}
	f := os.NewFile(uintptr(fd), path)
	var st unix.Statfs_t
	if err := unix.Fstatfs(fd, &st); err != nil {
		f.Close()
		return nil, fmt.Errorf("network namespace %s: %w", path, err)
	}
	// A regular file remains from before a reboot or from an interrupted creation. Kernels before 3.19 have proc
	// files.
	if st.Type != unix.NSFS_MAGIC && st.Type != unix.PROC_SUPER_MAGIC {
		f.Close()
		return nil, fmt.Errorf("network namespace %s: %w", path, fs.ErrNotExist)
	}
	return &Handle{f}, nil
}

// Current opens the namespace of the calling thread.
func Current() (*Handle, error) { return Open("/proc/thread-self/ns/net") }

// New creates a namespace without a name, with its loopback interface down. It ends when nothing has it open, so a
// killed process leaves nothing behind.
func New() (*Handle, error) {
	var h *Handle
	err := onThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		h, err = Current()
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("cannot make a network namespace: %w", err)
	}
	return h, nil
}

// TryMount returns an error if this process may not give a namespace a name. A container's security profile may forbid
// mounts although the process may create namespaces.
func TryMount() error {
	if err := WithOwnMounts(nil, func() error { return mountOwn("/proc/version") }); err != nil { // any file serves
		return fmt.Errorf("cannot mount a network namespace: %w", err)
	}
	return nil
}

// OpenOrCurrent opens the namespace at path. An empty path means the caller's own.
func OpenOrCurrent(path string) (*Handle, error) {
	if path == "" {
		return Current()
	}
	return Open(path)
}

// OfSocket opens the namespace of a socket (ioctl SIOCGSKNS, linux/sockios.h).
func OfSocket(sock syscall.Conn) (*Handle, error) {
	raw, err := sock.SyscallConn()
	if err != nil {
		return nil, err
	}
	var fd uintptr
	var errno unix.Errno
	if err := raw.Control(func(s uintptr) { fd, _, errno = unix.Syscall(unix.SYS_IOCTL, s, unix.SIOCGSKNS, 0) }); err != nil {
		return nil, err
	}
	if errno != 0 {
		return nil, fmt.Errorf("network namespace of a socket: %w", errno)
	}
	unix.CloseOnExec(int(fd))
	return &Handle{os.NewFile(fd, "netns")}, nil
}

// FD returns the open file of the namespace. It is valid until Close.
func (h *Handle) FD() int { return int(h.f.Fd()) }

// Path returns a path at which this process can open the namespace until Close.
func (h *Handle) Path() string { return fmt.Sprintf("/proc/self/fd/%d", h.FD()) }

// ID identifies a namespace.
type ID struct{ dev, ino uint64 }

// ID returns the id of the namespace. It does not depend on the path, and is unique while the namespace exists.
func (h *Handle) ID() (ID, error) {
	var st unix.Stat_t
	if err := unix.Fstat(h.FD(), &st); err != nil {
		return ID{}, fmt.Errorf("network namespace %s: %w", h.f.Name(), err)
	}
	return ID{uint64(st.Dev), st.Ino}, nil
}

// Close closes the handle. The namespace is not removed.
func (h *Handle) Close() error { return h.f.Close() }

// Do calls fn on a separate thread in the namespace.
func (h *Handle) Do(fn func() error) error {
	return onThread(func() error {
		if err := unix.Setns(h.FD(), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("cannot enter network namespace %s: %w", h.f.Name(), err)
		}
		return fn()
	})
}

// Create creates the namespace NAME in dir, with its loopback interface down. If the namespace exists, it is not
// changed, and created is false.
func Create(dir, name string) (created bool, err error) {
	path := filepath.Join(dir, name)
	if h, err := Open(path); err == nil {
		return false, h.Close()
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return false, fmt.Errorf("cannot make the directory of the network namespaces: %w", err)
	}
	if err := mountPoint(path); err != nil {
		return false, fmt.Errorf("cannot make network namespace %s: %w", name, err)
	}
	err = onThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		return mountOwn(path)
	})
	if err != nil {
		os.Remove(path)
		return false, fmt.Errorf("cannot make network namespace %s: %w", name, err)
	}
	return true, nil
}

// mountPoint creates the empty file on which a namespace is mounted. It replaces an existing file. Another mount
// namespace that gets no unmount events (that of a task, where / is private) may still have an old namespace mounted
// on that file, which keeps the old namespace alive. Removing the file removes these mounts everywhere. If the file
// is a mount point here, it cannot be removed (EBUSY).
func mountPoint(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDONLY, 0o444)
	if err != nil {
		return err
	}
	return f.Close()
}

// Restore gives the open namespace h the name NAME in dir again, after its file was unmounted or removed.
func Restore(dir, name string, h *Handle) error {
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("cannot make the directory of the network namespaces: %w", err)
	}
	if err := mountPoint(path); err != nil {
		return fmt.Errorf("cannot name network namespace %s again: %w", name, err)
	}
	if err := h.Do(func() error { return mountOwn(path) }); err != nil {
		return fmt.Errorf("cannot name network namespace %s again: %w", name, err)
	}
	return nil
}

// mountOwn mounts the namespace of the calling thread. It uses the thread's file and not an open file of the
// namespace. An open file may belong to a lazily unmounted mount, and the kernel copies that state to a bind mount.
// If another mount namespace has a copy of such a mount and its file is removed, the mount never ends and keeps the
// namespace forever (seen on 6.18).
func mountOwn(path string) error {
	return unix.Mount("/proc/thread-self/ns/net", path, "none", unix.MS_BIND, "")
}

// Delete removes a namespace. The kernel deletes it when its last process ends. If there is none, Delete does
// nothing.
func Delete(dir, name string) error {
	path := filepath.Join(dir, name)
	// MNT_DETACH: the file may be open. EINVAL: it is not mounted.
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("cannot remove network namespace %s: %w", name, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot remove network namespace %s: %w", name, err)
	}
	return nil
}

// List returns the names of the namespaces in dir, in order. Other files are skipped.
func List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list network namespaces: %w", err)
	}
	var names []string
	for _, e := range entries {
		if h, err := Open(filepath.Join(dir, e.Name())); err == nil {
			h.Close()
			names = append(names, e.Name())
		}
	}
	return names, nil
}
