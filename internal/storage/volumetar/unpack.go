package volumetar

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// unending fails at the end of its input, because untar accepts an archive that is cut off between two files.
type unending struct{ io.Reader }

func (r unending) Read(p []byte) (n int, err error) {
	if n, err = r.Reader.Read(p); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = untar.ErrTruncated
		if n > 0 {
			err = nil
		}
	}
	return n, err
}

// Unpack extracts an archive, which may be compressed, into a directory that nothing else changes. It reads
// all of r, and returns when the files are on the disk. warn gets each file that has lost an ACL.
func Unpack(ctx context.Context, dir string, r io.Reader, warn func(error)) error {
	return UnpackVolume(ctx, dir, r, &Origin{}, warn)
}

// UnpackVolume is Unpack, and also sets origin if the archive has one.
func UnpackVolume(ctx context.Context, dir string, r io.Reader, origin *Origin, warn func(error)) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	top, err := root.Open(".") // syncfs reports the errors since this moment
	if err != nil {
		return err
	}
	defer top.Close()
	plain, err := untar.Decompress(r)
	if err != nil {
		return err
	}
	defer plain.Close()
	r = plain
	u := unpacker{in: untar.NewReader(ctx, unending{r}), tree: untar.Tree{Root: root}, times: untar.NewDirTimes(root)}
	defer func() { u.dir.Close() }()
	if err := u.all(origin, warn); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, r); err != nil { // a compression has its checksum at the end
		return fmt.Errorf("the archive is damaged: %w", err)
	}
	return unix.Syncfs(int(top.Fd()))
}

type unpacker struct {
	in    *untar.Reader
	tree  untar.Tree
	times *untar.DirTimes

	dir     *os.File // the directory of the latest entry
	dirPath string   // has no links, so it stays valid: no entry replaces a directory
}

func (u *unpacker) all(origin *Origin, warn func(error)) error {
	for {
		e, err := u.in.Next()
		switch {
		case err == io.EOF:
			return u.times.Apply()
		case errors.Is(err, tar.ErrHeader):
			return errors.New("the input is damaged, or neither a tar archive nor one compressed with gzip")
		case err != nil:
			return err
		}
		if o, found := originOf(e.Header); found {
			*origin = o
		}
		if why := dropUnknownACLs(e.Header); why != nil {
			warn(untar.About(e.Name, why))
		}
		if err := u.entry(e); err != nil {
			return untar.About(e.Name, err)
		}
	}
}

// enterParent makes u.dir the directory of an entry, and returns the entry's path.
func (u *unpacker) enterParent(name string) (string, error) {
	if path := untar.Relative(name); filepath.IsLocal(path) && filepath.Dir(path) == u.dirPath {
		return path, nil
	}
	parent, path, err := u.tree.OpenParent(name)
	if err != nil {
		return "", err
	}
	defer parent.Close()
	u.dir.Close()
	u.dirPath = filepath.Dir(path)
	u.dir, err = parent.Open(".")
	return path, err
}

func (u *unpacker) entry(e untar.Entry) error {
	path, err := u.enterParent(e.Name)
	if err != nil {
		return err
	}
	if err := u.create(within(u.dir, filepath.Base(path)), e); err != nil || e.Typeflag != tar.TypeDir {
		return err
	}
	return u.times.Add(path, e.ModTime)
}

var nodeTypes = map[byte]uint32{tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK, tar.TypeFifo: unix.S_IFIFO}

// create makes a file. Only the last element of path may be a link, which it does not follow.
func (u *unpacker) create(path string, e untar.Entry) (err error) {
	h := e.Header
	if was, err := os.Lstat(path); err == nil { // a later entry replaces an earlier one, unless that is a directory
		if was.IsDir() && h.Typeflag == tar.TypeDir {
			return setAttributes(path, h)
		}
		if err := unix.Unlink(path); err != nil {
			return err
		}
	}
	switch h.Typeflag {
	case tar.TypeDir:
		err = os.Mkdir(path, 0o700)
	case tar.TypeLink:
		return u.tree.Link(untar.Relative(h.Linkname), untar.Relative(h.Name))
	case tar.TypeSymlink:
		err = os.Symlink(h.Linkname, path)
	case tar.TypeReg:
		err = u.write(path, e)
	case tar.TypeChar, tar.TypeBlock, tar.TypeFifo:
		err = unix.Mknod(path, nodeTypes[h.Typeflag], int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor))))
	default:
		err = fmt.Errorf("the type %q is unknown", h.Typeflag)
	}
	if err != nil {
		return err
	}
	return setAttributes(path, h)
}

func (u *unpacker) write(path string, e untar.Entry) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return cmp.Or(u.in.Fill(flushing{f}, e), f.Close())
}

// flushing has the disk start to write a large file early, so that little is left for the end.
type flushing struct{ *os.File }

func (f flushing) WriteAt(p []byte, at int64) (int, error) {
	const flushEvery = 8 << 20
	n, err := f.File.WriteAt(p, at)
	if end := at + int64(n); end%flushEvery == 0 {
		_ = unix.SyncFileRange(int(f.Fd()), end-flushEvery, flushEvery, unix.SYNC_FILE_RANGE_WRITE) // only a hint
	}
	return n, err
}
