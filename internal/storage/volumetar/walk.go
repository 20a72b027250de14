// Package volumetar copies a directory through a tar archive, with owners, modes, times, links, devices, extended
// attributes and holes. The format is that of GNU tar with --format=pax --sparse --xattrs. Sockets are left out, as are
// attributes that belong to a host or a file system.
//
// Files are only reached through an open directory, so neither a container that changes links meanwhile nor an
// archive can lead outside.
package volumetar

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// The name of a record cannot contain "=".
var escapeKey, unescapeKey = strings.NewReplacer("%", "%25", "=", "%3D"), strings.NewReplacer("%25", "%", "%3D", "=")

// within returns a path of an entry of an open directory.
func within(dir *os.File, name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name)
}

// about names an entry in an error, instead of a path from within.
func about(name string, err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Errorf("%.200q: %s", name, errno)
	}
	return err
}

// visitor gets the header of each file, and a regular file also opened.
type visitor func(*tar.Header, *os.File) error

// walker visits files in the order of their names.
type walker struct {
	ctx       context.Context
	keepXattr func(name string) bool
	visit     visitor
	linked    map[[2]uint64]string // the first name of each device and inode with several
	scratch   []byte
}

func walk(ctx context.Context, dir string, keepXattr func(string) bool, visit visitor) error {
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	return newWalker(ctx, keepXattr, visit).entry(dir+"/.", ".")
}

func newWalker(ctx context.Context, keepXattr func(string) bool, visit visitor) walker {
	const maxXattr = 64 << 10 // of a value, and of the list of names
	return walker{ctx, keepXattr, visit, map[[2]uint64]string{}, make([]byte, maxXattr)}
}

func (w walker) entry(path, name string) (err error) {
	defer func() {
		if errors.Is(err, fs.ErrNotExist) { // it was deleted meanwhile
			err = nil
		}
		err = about(name, err)
	}()
	if err := untar.CheckPath(name); err != nil { // no archive is written that Unpack would refuse
		return err
	}
	h, err := w.header(path, name)
	if err != nil || h == nil {
		return err
	}
	if h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeDir {
		return w.visit(h, nil)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Mode().Type() != h.FileInfo().Mode().Type() {
		return unix.ESTALE
	}
	if h.Typeflag == tar.TypeReg {
		return w.visit(h, f)
	}
	names, err := f.Readdirnames(0)
	h.Name += "/"
	if err == nil {
		err = w.visit(h, nil)
	}
	for slices.Sort(names); err == nil && len(names) > 0; names = names[1:] {
		err = w.entry(within(f, names[0]), name+"/"+names[0])
	}
	return err
}

// numeric keeps the host's names of users out of headers.
type numeric struct{ fs.FileInfo }

func (numeric) Uname() (string, error) { return "", nil }
func (numeric) Gname() (string, error) { return "", nil }

// header describes a file. It returns nil for a socket.
func (w walker) header(path, name string) (*tar.Header, error) {
	info, err := os.Lstat(path)
	if err = errors.Join(err, w.ctx.Err()); err != nil || info.Mode().Type() == fs.ModeSocket {
		return nil, err
	}
	h, err := tar.FileInfoHeader(numeric{info}, "")
	if err == nil && h.Typeflag == tar.TypeSymlink {
		h.Linkname, err = os.Readlink(path)
	}
	if err != nil {
		return nil, err
	}
	h.Name, h.Format, h.AccessTime, h.ChangeTime = name, tar.FormatPAX, time.Time{}, time.Time{}
	if st := info.Sys().(*syscall.Stat_t); st.Nlink > 1 && !info.IsDir() {
		inode := [2]uint64{uint64(st.Dev), st.Ino}
		if first, seen := w.linked[inode]; seen {
			h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
			return h, nil
		}
		w.linked[inode] = name
	}
	h.PAXRecords, err = w.xattrs(path, name)
	return h, err
}

// maxXattrs bounds the records of one file, and leaves room for its paths in untar.MaxHeader.
const maxXattrs = 950 << 10

func (w walker) xattrs(path, name string) (map[string]string, error) {
	records := map[string]string{}
	n, err := unix.Llistxattr(path, w.scratch)
	if errors.Is(err, unix.ENOTSUP) {
		return records, nil
	}
	if err != nil {
		return nil, err
	}
	size := 0
	for key := range strings.SplitSeq(string(w.scratch[:n]), "\x00") {
		if key == "" || !w.keepXattr(key) {
			continue
		}
		n, err := unix.Lgetxattr(path, key, w.scratch)
		if err != nil {
			return nil, err
		}
		record := untar.XattrPrefix + escapeKey.Replace(key)
		records[record] = string(w.scratch[:n])
		size += len("65536 =\n") + len(record) + n
		if size > maxXattrs {
			return nil, fmt.Errorf("the attributes of %.200q are too large: at most %d KiB are possible",
				name, maxXattrs>>10)
		}
	}
	return records, nil
}

// extents returns the parts of a file that are not holes.
func extents(f *os.File, size int64) (data []untar.Extent, _ error) {
	for at := int64(0); at < size; {
		start, err := f.Seek(at, unix.SEEK_DATA)
		if err == nil {
			at, err = f.Seek(start, unix.SEEK_HOLE)
		}
		if errors.Is(err, unix.ENXIO) || start >= size {
			break
		}
		if err != nil {
			return nil, err
		}
		data = append(data, untar.Extent{Offset: start, Length: min(at, size) - start})
	}
	return data, nil
}
