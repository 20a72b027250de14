// Package atomicfile replaces files by renaming, so that a reader finds the old or the new content, never a part.
package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Suffix ends the name of the file that Write fills before it renames it. A crash may leave such a file.
const Suffix = ".tmp"

// Sync says what is fsynced, and so what a power failure may leave.
type Sync uint8

const (
	NoSync     Sync = iota // the old content, the new one, or a damaged file
	SyncFile               // the old content or the new one
	SyncAndDir             // the new content, once the call has returned
)

// Write replaces the file at path. Calls for one path must not overlap.
func Write(path string, data []byte, mode fs.FileMode, sync Sync) error {
	f, err := os.OpenFile(path+Suffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	return replace(f, path, sync, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Stream replaces the file at path with what write writes. Only its owner can read it. The temporary file has a random
// name, so Stream suits directories in which others have files.
func Stream(path string, sync Sync, write func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	return replace(f, path, sync, write)
}

// replace fills and closes f, and renames it to path. If that fails, it removes f.
func replace(f *os.File, path string, sync Sync, write func(io.Writer) error) error {
	err := write(f)
	if err == nil && sync >= SyncFile {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // the first error is the cause
		return err
	}
	if sync == SyncAndDir && runtime.GOOS != "windows" { // which cannot sync a directory
		return SyncDir(filepath.Dir(path))
	}
	return nil
}

// SyncDir fsyncs a directory, so that the names in it survive a power failure.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// DiskFull reports whether an error says that the disk or the user's quota has no space left.
func DiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
