// Package cptar extracts the archives of cp, among files that are in use. It follows the rules of docker cp, but a
// file gets its name only when it is complete, and the limits of package untar apply.
package cptar

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/moby/go-archive"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

type unpacker struct {
	in      *untar.Reader
	tree    untar.Tree
	times   *untar.DirTimes
	options *archive.TarOptions
	written fileSystems
}

// Unpack extracts an uncompressed archive into an existing directory. It supports the options NoLchown, ChownOpts,
// NoOverwriteDirNonDir and BestEffortXattrs. It needs no /proc and starts no goroutine, so a thread that has entered a
// container can call it. On Linux, the files are on the disk when it returns.
func Unpack(ctx context.Context, dir string, r io.Reader, options *archive.TarOptions) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	tree := untar.Tree{Root: root, AbsoluteLinks: true}
	u := unpacker{untar.NewReader(ctx, r), tree, untar.NewDirTimes(root), options, fileSystems{}}
	defer u.written.close()
	for {
		e, err := u.in.Next()
		if err == io.EOF {
			if err := u.times.Apply(); err != nil {
				return err
			}
			return u.written.sync()
		}
		if err != nil {
			return err
		}
		if err := u.entry(e); err != nil {
			return untar.About(e.Name, err)
		}
	}
}

func (u unpacker) entry(e untar.Entry) error {
	if untar.Relative(e.Name) == "." { // the destination keeps its owner and mode
		return nil
	}
	maps.DeleteFunc(e.PAXRecords, func(record, _ string) bool {
		name, isXattr := strings.CutPrefix(record, untar.XattrPrefix)
		return !isXattr || !untar.PortableXattr(name)
	})
	if runtime.GOOS == "windows" && strings.ContainsAny(e.Name, `:\`) {
		return u.delegate(e.Name, e.Header) // it is skipped with a warning
	}
	parent, path, err := u.tree.OpenParent(e.Name)
	if err != nil {
		return err
	}
	defer parent.Close()
	if err := u.written.add(parent); err != nil {
		return err
	}
	if e.Typeflag == tar.TypeReg {
		return u.replaceFile(parent, filepath.Base(path), e)
	}
	if err := u.delegate(filepath.ToSlash(path), e.Header); err != nil || e.Typeflag != tar.TypeDir {
		return err
	}
	return u.times.Add(path, e.ModTime)
}

// delegate has Docker's code create an entry without content. It gets one at a time, because it keeps the headers of
// all directories in memory.
func (u unpacker) delegate(name string, h *tar.Header) error {
	var single bytes.Buffer
	err := tar.NewWriter(&single).WriteHeader(&tar.Header{
		Format: tar.FormatPAX, Typeflag: h.Typeflag, Name: name, Linkname: h.Linkname,
		Mode: h.Mode & 0o7777, Uid: h.Uid, Gid: h.Gid, ModTime: h.ModTime, AccessTime: h.AccessTime,
		Devmajor: h.Devmajor, Devminor: h.Devminor, PAXRecords: h.PAXRecords,
	})
	if err != nil {
		return err
	}
	return archive.Unpack(&single, u.tree.Name(), u.options)
}
