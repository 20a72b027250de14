package cli

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
)

// The files that a command writes are on the disk when it succeeds.

// writeNew makes a file that only its owner can read, and that has its name when it is whole and on the disk.
func writeNew(name string, write func(io.Writer) error) error {
	err := atomicfile.Stream(name, atomicfile.SyncFile, func(f io.Writer) error {
		w := bufio.NewWriter(f)
		if err := write(w); err != nil {
			return err
		}
		return w.Flush()
	})
	if err == nil {
		err = syncName(name)
	}
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("cannot write %s: %w", name, path.Err)
	}
	return err
}

// writeFiles calls writeNew for each name in a directory.
func writeFiles(dir string, files map[string][]byte) error {
	for name, data := range files {
		err := writeNew(filepath.Join(dir, name), func(w io.Writer) error {
			_, err := w.Write(data)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// writeOver is writeNew for a name that may exist. An existing file is written in place, because it may be a device, a
// mount point, or the file of another user.
func writeOver(name string, write func(io.Writer) error) error {
	if _, err := os.Lstat(name); err != nil {
		return writeNew(name, write)
	}
	return writeInPlace(name, write)
}

// writeInPlace writes to a file that keeps its owner, mode and links, and can be read meanwhile. It may also be a pipe
// or a device.
func writeInPlace(name string, write func(io.Writer) error) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return cmp.Or(write(f), syncAndClose(f))
}

// syncAndClose closes a file. A regular one is synced first, with its name.
func syncAndClose(f *os.File) error {
	info, err := f.Stat()
	if err == nil && info.Mode().IsRegular() {
		err = f.Sync()
		if err == nil {
			err = syncName(f.Name())
		}
	}
	return cmp.Or(err, f.Close())
}

// makeDirs creates a private directory with its missing parents, and syncs their names.
func makeDirs(dir string) error {
	parent := filepath.Dir(filepath.Clean(dir))
	if _, err := os.Stat(parent); errors.Is(err, fs.ErrNotExist) && parent != dir {
		if err := makeDirs(parent); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return syncName(dir)
}

// syncName syncs the directory that contains a file. Windows and some shared folders cannot do that, nor can a user
// who may not read the directory.
func syncName(name string) error {
	err := atomicfile.SyncDir(filepath.Dir(filepath.Clean(name)))
	unsupported := runtime.GOOS == "windows" || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported)
	if unsupported || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}
