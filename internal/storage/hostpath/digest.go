package hostpath

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// A source is compared with those of other nodes only if it has at most this many files and bytes.
const (
	maxFiles = 1000
	maxBytes = 16 << 20
)

var errTooLarge = errors.New("it is too large to compare")

// listing has the files of a small source.
type listing struct {
	root  *os.Root // containers change the files meanwhile, so no link must lead out of it
	top   string   // the source's name in root
	files []listedFile
	bytes int64
}

type listedFile struct {
	name string
	info fs.FileInfo
}

// list reads the names in a source. The caller must close its root.
func list(path string) (*listing, error) {
	dir, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, err
	}
	l := &listing{top: "."}
	if !stampOf(dir).isDir() {
		dir, l.top = filepath.Split(dir)
	}
	l.root, err = os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	info, err := l.root.Lstat(l.top)
	if err == nil {
		err = l.add(l.top, info, deviceOf(info))
	}
	if err != nil {
		return nil, errors.Join(err, l.root.Close())
	}
	return l, nil
}

func deviceOf(info fs.FileInfo) uint64 { return info.Sys().(*syscall.Stat_t).Dev }

func (l *listing) add(name string, info fs.FileInfo, device uint64) error {
	l.files = append(l.files, listedFile{name, info})
	if info.Mode().IsRegular() {
		l.bytes += info.Size()
	}
	isOtherFileSystem := info.IsDir() && deviceOf(info) != device
	if len(l.files) > maxFiles || l.bytes > maxBytes || isOtherFileSystem {
		return errTooLarge
	}
	if !info.IsDir() {
		return nil
	}
	dir, err := l.root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	entries, err := dir.Readdir(maxFiles) // one more than fits
	dir.Close()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	slices.SortFunc(entries, func(a, b fs.FileInfo) int { return strings.Compare(a.Name(), b.Name()) })
	for _, e := range entries {
		if err := l.add(filepath.Join(name, e.Name()), e, device); err != nil {
			return err
		}
	}
	return nil
}

// fingerprint changes with each write to the files. Unlike the digest, it reads none of them.
func (l *listing) fingerprint() string {
	h := sha256.New()
	for _, f := range l.files {
		st := f.info.Sys().(*syscall.Stat_t)
		fmt.Fprintln(h, len(f.name), f.name, st.Ino, st.Size, st.Ctim.Nano())
	}
	return string(h.Sum(nil))
}

// digest returns BindReport.Digest, or "" if a file cannot be read.
func (l *listing) digest() string {
	h := sha256.New()
	for i, f := range l.files {
		if i > 0 { // a link may give the source another name on each node
			fmt.Fprintf(h, "%q", f.name)
		}
		fmt.Fprintln(h, f.info.Mode().Type())
		if l.addContents(h, f) != nil {
			return ""
		}
	}
	return fmt.Sprintf("%.16x", h.Sum(nil))
}

func (l *listing) addContents(h hash.Hash, f listedFile) error {
	if f.info.Mode().Type() == fs.ModeSymlink {
		target, err := l.root.Readlink(f.name)
		fmt.Fprintf(h, "%q\n", target)
		return err
	}
	if !f.info.Mode().IsRegular() {
		return nil
	}
	file, err := l.root.OpenFile(f.name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe may have taken its place
	if err != nil {
		return err
	}
	defer file.Close()
	if now, err := file.Stat(); err != nil || !os.SameFile(now, f.info) {
		return errors.Join(err, fs.ErrNotExist)
	}
	fmt.Fprintln(h, f.info.Size())
	_, err = io.CopyN(h, file, f.info.Size())
	return err
}
