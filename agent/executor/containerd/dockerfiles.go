package containerd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
)

// addDockersFiles gives a new container the files that Docker lays over every image. Programs look for /.dockerenv to
// learn that they are in a container, and older ones read the mounts from /etc/mtab.
//
// dir is the writable directory of the snapshot. Writing there spares a writable mount, whose end would sync the whole
// file system. etc describes the image's /etc, and is nil if it has none.
func addDockersFiles(dir string, etc fs.FileInfo) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	_ = root.Remove(".dockerenv") // the image may have its own
	if err := root.WriteFile(".dockerenv", nil, 0o755); err != nil {
		return err
	}
	if err := root.Chmod(".dockerenv", 0o755); err != nil {
		return err
	}
	if etc != nil && !etc.IsDir() {
		return atomicfile.SyncDir(dir)
	}
	if err := mkdirLike(root, "etc", etc); err != nil {
		return err
	}
	if err := root.RemoveAll("etc/mtab"); err != nil {
		return err
	}
	if err := root.Symlink("/proc/mounts", "etc/mtab"); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(filepath.Join(dir, "etc")); err != nil {
		return err
	}
	return atomicfile.SyncDir(dir)
}

// mkdirLike creates a missing directory with the owner and mode of model, which may be nil. An overlay shows those of
// its upper directory.
func mkdirLike(root *os.Root, name string, model fs.FileInfo) error {
	switch err := root.Mkdir(name, 0o755); {
	case errors.Is(err, fs.ErrExist):
		return nil
	case err != nil:
		return err
	case model == nil:
		return root.Chmod(name, 0o755) // whatever the umask is
	}
	owner := model.Sys().(*syscall.Stat_t)
	if err := root.Chown(name, int(owner.Uid), int(owner.Gid)); err != nil {
		return err
	}
	return root.Chmod(name, model.Mode())
}
