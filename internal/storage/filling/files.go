// Package filling gives a service's anonymous volume the files of its image, and records them. The record tells the
// image's files from a task's: a volume without the latter is pristine, and an update replaces only the former.
package filling

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"
)

// top is the path of a volume's own directory.
const top = "."

// File describes a file of any type. The zero value stands for one that does not exist.
type File struct {
	Mode     uint32 // as in stat(2), with the type
	UID, GID uint32 `json:",omitzero"`
	Size     int64  `json:",omitzero"`
	Modified int64  `json:",omitzero"` // in nanoseconds since 1970
	// Sum is a digest of the content, of a link's target, or of a device's number. A directory has none.
	Sum string `json:",omitzero"`
}

// Files are the files of a directory tree, by their relative paths.
type Files map[string]File

func fileOf(st *unix.Stat_t) File {
	f := File{Mode: st.Mode, UID: st.Uid, GID: st.Gid}
	if !f.isDir() {
		f.Size, f.Modified = st.Size, st.Mtim.Nano()
	}
	return f
}

func (f File) kind() uint32 { return f.Mode & unix.S_IFMT }
func (f File) exists() bool { return f.Mode != 0 }
func (f File) isDir() bool  { return f.kind() == unix.S_IFDIR }

// hasContent is false for directories, sockets and pipes. Programs create those at each start, and nothing is lost
// with them.
func (f File) hasContent() bool {
	return f.exists() && !f.isDir() && f.kind() != unix.S_IFSOCK && f.kind() != unix.S_IFIFO
}

func (f File) sameContent(o File) bool { return f.kind() == o.kind() && f.Sum == o.Sum }
func (f File) sameAccess(o File) bool  { return f.Mode == o.Mode && f.UID == o.UID && f.GID == o.GID }

// isDump reports whether a path is that of a dump of Redis. Redis saves one at every stop, even as a cache.
func isDump(p string) bool { return strings.HasSuffix(p, ".rdb") && !strings.Contains(p, "/") }

// entry is a file in an open directory.
type entry struct {
	dir  *os.File
	path string
	st   unix.Stat_t
}

// list calls visit for the entries of one directory. A container may change them meanwhile, but no link can lead out of
// root.
func list(root *os.Root, dir string, visit func(*entry) error) error {
	const batch = 256
	f, err := root.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	e, fd := entry{dir: f}, int(f.Fd())
	for {
		names, err := f.Readdirnames(batch)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		for _, name := range names {
			e.path = path.Join(dir, name)
			err := unix.Fstatat(fd, name, &e.st, unix.AT_SYMLINK_NOFOLLOW)
			if err == nil {
				err = visit(&e)
			}
			if err != nil && err != unix.ENOENT { // a file may be deleted meanwhile
				return err
			}
		}
	}
}

// sum returns File.Sum.
func (e *entry) sum() (string, error) {
	h, name, dir := sha256.New(), path.Base(e.path), int(e.dir.Fd())
	switch e.st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return "", nil
	case unix.S_IFREG:
		fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
		if err != nil {
			return "", err
		}
		f := os.NewFile(uintptr(fd), e.path)
		defer f.Close()
		if _, err := io.Copy(h, io.LimitReader(f, e.st.Size)); err != nil {
			return "", err
		}
	case unix.S_IFLNK:
		target := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(dir, name, target)
		if err != nil {
			return "", err
		}
		h.Write(target[:n])
	default:
		fmt.Fprint(h, e.st.Rdev)
	}
	return fmt.Sprintf("%.16x", h.Sum(nil)), nil
}

// read returns the files below dir. It enters a directory, or computes a sum, only if wanted accepts the file.
func read(dir string, wanted func(path string, f File) bool) (Files, error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return nil, &fs.PathError{Op: "stat", Path: dir, Err: err}
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	files := Files{top: fileOf(&st)}
	for queue := []string{top}; len(queue) > 0 && err == nil; queue = queue[1:] {
		err = list(root, queue[0], func(e *entry) (err error) {
			f := fileOf(&e.st)
			switch {
			case e.path == staging:
				return nil
			case !wanted(e.path, f):
			case f.isDir():
				queue = append(queue, e.path)
			default:
				f.Sum, err = e.sum()
			}
			files[e.path] = f
			return err
		})
	}
	return files, err
}

// Image is the directory of an image on which a volume is mounted.
type Image struct {
	ID      string // identifies the image's layers
	dir     string
	files   Files
	copyDir func(to, from string) error
}

// ReadImage reads the directory of an image. If there is none at that path, the image has no files for the volume.
// copyDir copies a tree with all its attributes.
func ReadImage(id, dir string, copyDir func(to, from string) error) (Image, error) {
	image := Image{ID: id, dir: dir, copyDir: copyDir}
	if st, err := os.Stat(dir); err != nil || !st.IsDir() {
		return image, nil
	}
	var err error
	image.files, err = read(dir, func(string, File) bool { return true })
	return image, err
}

func (files Files) haveContent() bool {
	for _, f := range files {
		if f.hasContent() {
			return true
		}
	}
	return false
}
