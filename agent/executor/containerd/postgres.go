package containerd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"os"

	"github.com/containerd/containerd/api/services/snapshots/v1"
	"github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/model"
)

// maxScript is the size in bytes of the largest start script that is read.
const maxScript = 64 << 10

// PostgresDir returns the data directory of the PostgreSQL server that a task's container starts, or "". The container
// must exist, or its image must have been fetched.
func (e *Engine) PostgresDir(ctx context.Context, id model.TaskID, spec model.TaskSpec) (dir string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = e.insist(ctx, func(c *client) error {
		b, _, err := c.baseFor(ctx, string(id), spec.Container.Image)
		if err != nil {
			return err
		}
		return c.withImageFiles(ctx, b, e.VolumePath(imagePoint), func(root string) error {
			dir = writers.Program{
				Args:   commandLine(*spec.Container, b.Config),
				Env:    environment(false, b.Config.Env, spec.Env),
				Dir:    cmp.Or(spec.Dir, b.Config.WorkingDir),
				Script: func(file string) string { return readScript(root, file) },
			}.PostgresDir()
			return nil
		})
	})
	if err != nil && ctx.Err() == context.DeadlineExceeded {
		return "", errStuck
	}
	return dir, err
}

// withImageFiles calls use with a temporary snapshot, because that of a running container must not be mounted again.
func (c *client) withImageFiles(ctx context.Context, b base, point string, use func(root string) error) error {
	return c.leased(ctx, func(ctx context.Context) error {
		key := rand.Text()
		mounts, err := c.files(ctx, key, b)
		if err != nil {
			return err
		}
		defer func() { // if this fails, containerd collects the snapshot
			_, _ = c.snapshots.Remove(ctx, &snapshots.RemoveSnapshotRequest{Snapshotter: b.Snapshotter, Key: key})
		}()
		return netns.WithOwnMounts(nil, func() error { return withRoot(mounts, point, unix.MS_RDONLY, use) })
	})
}

// readScript returns a small text file below root, or "" if it is missing or for another interpreter than a shell.
func readScript(root, file string) string {
	path, err := fs.RootPath(root, file)
	if err != nil {
		return ""
	}
	if st, err := os.Stat(path); err != nil || !st.Mode().IsRegular() || st.Size() > maxScript {
		return ""
	}
	text, _ := os.ReadFile(path) // the container could not run it either
	first, _, _ := bytes.Cut(text, []byte("\n"))
	otherLanguage := bytes.HasPrefix(first, []byte("#!")) && !bytes.Contains(first, []byte("sh"))
	if otherLanguage || bytes.IndexByte(text, 0) >= 0 {
		return ""
	}
	return string(text)
}
