package cptar

import (
	"cmp"
	"crypto/rand"
	"errors"
	"os"
	"runtime"
	"strings"
	"syscall"

	"github.com/moby/go-archive"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// partialPrefix begins the name of a file that is still being written.
const partialPrefix = ".swarmnet-cp-"

// replaceFile writes a regular file under a temporary name, and renames it. After a failure, the old file is unchanged.
func (u unpacker) replaceFile(dir *os.Root, name string, e untar.Entry) error {
	old, err := dir.Lstat(name)
	replacesDir := err == nil && old.IsDir()
	if replacesDir && u.options.NoOverwriteDirNonDir {
		return errors.New("cannot overwrite directory with non-directory")
	}
	partial := partialPrefix + rand.Text()
	f, err := dir.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = cmp.Or(u.write(f, e), f.Close())
	if err == nil {
		err = dir.Chtimes(partial, e.ModTime, e.ModTime)
	}
	if err == nil && replacesDir {
		err = dir.RemoveAll(name)
	}
	if err == nil {
		err = dir.Rename(partial, name)
	}
	if err != nil {
		_ = dir.Remove(partial) // the first error says more
	}
	return err
}

// write sets the content and the owner first, because both clear set-user-ID bits and capabilities.
func (u unpacker) write(f *os.File, e untar.Entry) error {
	if err := u.in.Fill(f, e); err != nil {
		return err
	}
	if !u.options.NoLchown && runtime.GOOS != "windows" {
		owner := cmp.Or(u.options.ChownOpts, &archive.ChownOpts{UID: e.Uid, GID: e.Gid})
		if err := f.Chown(owner.UID, owner.GID); err != nil {
			return err
		}
	}
	for record, value := range e.PAXRecords {
		err := setXattr(f, strings.TrimPrefix(record, untar.XattrPrefix), value)
		optional := u.options.BestEffortXattrs && errors.Is(err, errors.ErrUnsupported)
		unprivileged := errors.Is(err, syscall.EPERM)
		if err != nil && !optional && !unprivileged {
			return err
		}
	}
	return f.Chmod(e.FileInfo().Mode())
}
