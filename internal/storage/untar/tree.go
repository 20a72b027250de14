package untar

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

const separator = string(filepath.Separator)

// ErrOutside reports a path that does not stay within the tree.
var ErrOutside = errors.New("the path leads out of the destination")

// Tree is the directory that receives an archive.
type Tree struct {
	*os.Root
	// AbsoluteLinks lets the target of an absolute symbolic link begin at Root. Otherwise it leads outside.
	AbsoluteLinks bool
}

// Relative returns the path in a tree for a name in an archive.
func Relative(name string) string { return filepath.Clean(strings.TrimLeft(name, "/")) }

// OpenParent opens the directory of an entry, and creates the levels that the archive has left out. It also returns a
// path of the entry that the methods of Root accept.
func (t Tree) OpenParent(name string) (parent *os.Root, path string, err error) {
	path = Relative(name)
	for range maxLinks {
		if !filepath.IsLocal(path) {
			return nil, "", ErrOutside
		}
		if err := CheckPath(filepath.ToSlash(path)); err != nil { // links can make it deeper
			return nil, "", err
		}
		parent, path, err = t.descend(path)
		if parent != nil || err != nil {
			return parent, path, err
		}
	}
	return nil, "", syscall.ELOOP
}

// descend opens each level from the one above, since starting at the root each time takes quadratic time. If it meets
// a symbolic link, it returns no directory, and the path with that link replaced by its target.
func (t Tree) descend(path string) (*os.Root, string, error) {
	dir, err := t.OpenRoot(".")
	if err != nil {
		return nil, "", err
	}
	for rest := path; strings.Contains(rest, separator); {
		above := strings.TrimSuffix(path, rest)
		level, below, _ := strings.Cut(rest, separator)
		next, target, err := enter(dir, level)
		dir.Close()
		switch {
		case err != nil:
			return nil, "", err
		case next != nil:
			dir = next
			rest = below
		case !filepath.IsAbs(target):
			return nil, filepath.Join(above, target, below), nil
		case t.AbsoluteLinks:
			return nil, Relative(filepath.Join(target, below)), nil
		default:
			return nil, "", ErrOutside
		}
	}
	return dir, path, nil
}

// enter opens or creates a subdirectory. For a symbolic link, it returns the target instead.
func enter(dir *os.Root, name string) (sub *os.Root, target string, err error) {
	target, err = dir.Readlink(name)
	if err == nil {
		return nil, target, nil
	}
	created := false
	if errors.Is(err, fs.ErrNotExist) {
		err := dir.Mkdir(name, 0o755)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, "", err
		}
		created = err == nil
	}
	sub, err = dir.OpenRoot(name + separator + ".") // so that a FIFO fails instead of blocking
	if err != nil || !created {
		return sub, "", err
	}
	if err := undoUmask(sub); err != nil {
		sub.Close()
		return nil, "", err
	}
	return sub, "", nil
}

// undoUmask avoids Root.Chmod, which may need /proc.
func undoUmask(dir *os.Root) error {
	f, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Mode()&0o755 == 0o755 {
		return err
	}
	return f.Chmod(0o755)
}
