package netns

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// Await blocks until another program has mounted a namespace at path, or until ctx ends.
func Await(ctx context.Context, path string) error {
	mounts, err := unix.Open("/proc/self/mounts", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("cannot follow the mounts: %w", err)
	}
	defer unix.Close(mounts)
	for ctx.Err() == nil {
		if Exists(path) {
			return nil
		}
		const checkContextAfter = 200                                   // milliseconds
		fds := []unix.PollFd{{Fd: int32(mounts), Events: unix.POLLPRI}} // set after each mount: proc_pid_mounts(5)
		if _, err := unix.Poll(fds, checkContextAfter); err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("cannot follow the mounts: %w", err)
		}
	}
	return ctx.Err()
}

// Exists reports whether there is a namespace at path. It does not open the file, which may be a device or a pipe.
func Exists(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && st.Type == unix.NSFS_MAGIC
}

// Same reports whether two paths lead to the same namespace.
func Same(a, b string) bool {
	var infos [2]fs.FileInfo
	for i, path := range []string{a, b} {
		var err error
		if infos[i], err = os.Stat(path); err != nil {
			return false
		}
	}
	return os.SameFile(infos[0], infos[1])
}
