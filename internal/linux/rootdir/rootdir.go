// Package rootdir reads files as another process sees them. No link leads out of its root, and no FIFO or device is
// opened. A hung file system still blocks: see package hang.
package rootdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// Root is the path of a root directory.
type Root string

// Of returns the root of a process.
func Of(pid int) Root { return Root(fmt.Sprint("/proc/", pid, "/root")) }

var (
	errNoRoot = errors.New("the root cannot be opened") // not fs.ErrNotExist, which is about the file
	errType   = errors.New("the file has another type")
)

// With calls use with a path of this process for a file below the root. That path is valid until use returns.
func (r Root) With(name string, use func(path string) error) error {
	top, err := unix.Open(string(r), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return errNoRoot
	}
	defer unix.Close(top)
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	fd, err := unix.Openat2(top, name, &how)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return use(fmt.Sprint("/proc/self/fd/", fd))
}

// Stat describes a file and its mount.
func (r Root) Stat(name string) (st unix.Statx_t, err error) {
	err = r.With(name, func(path string) error {
		return unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, &st)
	})
	return st, err
}

// Statfs describes the file system of a file.
func (r Root) Statfs(name string) (st unix.Statfs_t, err error) {
	err = r.With(name, func(path string) error { return unix.Statfs(path, &st) })
	return st, err
}

// Read returns at most the first limit bytes of a regular file.
func (r Root) Read(name string, limit int64) (data []byte, err error) {
	err = r.With(name, func(path string) error {
		st, err := os.Stat(path)
		if err != nil || !st.Mode().IsRegular() {
			return errType
		}
		if st.Size() == 0 { // also the files of /proc, of which some block
			return nil
		}
		f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		data, err = io.ReadAll(io.LimitReader(f, min(limit, st.Size())))
		return err
	})
	return data, err
}

// List returns at most limit entries of a directory. If it has none, the error is io.EOF.
func (r Root) List(name string, limit int) (entries []fs.DirEntry, err error) {
	err = r.With(name, func(path string) error {
		f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		entries, err = f.ReadDir(limit)
		return err
	})
	return entries, err
}

// Empty reports whether name is an empty directory.
func (r Root) Empty(name string) bool {
	_, err := r.List(name, 1)
	return errors.Is(err, io.EOF)
}
