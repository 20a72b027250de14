package containerd

import (
	"cmp"
	"context"
	"io"
	"os"
	"path"
	"strings"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/snapshots/v1"
	"github.com/containerd/continuity/fs"
	"github.com/moby/go-archive"
	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/storage/cptar"
	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// fromRoot makes a path absolute. It keeps a final "/" or "/.", which change what is copied.
func fromRoot(name string) string {
	return archive.PreserveTrailingDotOrSeparator(path.Join("/", name), name)
}

// resolveLinks is like filepath.EvalSymlinks, but the result need not exist.
func resolveLinks(name string) (string, error) { return fs.RootPath("/", name) }

// Stat describes a file. If that is a symbolic link, target is the absolute path that it resolves to.
func (f Files) Stat(ctx context.Context, name string) (info os.FileInfo, target string, err error) {
	err = f.inside(ctx, func(base) (err error) {
		info, err = os.Lstat(fromRoot(name))
		if err == nil && info.Mode().Type() == os.ModeSymlink {
			target, err = resolveLinks(fromRoot(name))
		}
		return err
	})
	return info, target, err
}

// Pack writes a file or directory as a tar archive.
func (f Files) Pack(ctx context.Context, name string, w io.Writer) error {
	return f.inside(ctx, func(base) error {
		name := fromRoot(name)
		source, err := archive.CopyInfoSourcePath(name, strings.HasSuffix(name, "/"))
		if err != nil {
			return err
		}
		dir, entry := archive.SplitPathDirEntry(source.Path)
		packer, err := archive.NewTarballer(dir, archive.TarResourceRebaseOpts(entry, source.RebaseName))
		if err != nil {
			return err
		}
		var g errgroup.Group
		g.Go(func() error {
			defer packer.Reader().Close()
			_, err := io.Copy(w, packer.Reader())
			return err
		})
		packer.Do()
		return g.Wait()
	})
}

// UnpackOptions are the choices of Files.Unpack.
type UnpackOptions struct {
	ReplaceDirs bool // a file may replace a directory, and vice versa
	Chown       bool // the container's user gets the files
}

// Unpack extracts a tar archive, which may be compressed, into an existing directory.
func (f Files) Unpack(ctx context.Context, dir string, r io.Reader, o UnpackOptions) error {
	content, err := untar.Decompress(r)
	if err != nil {
		return err
	}
	defer content.Close()
	options, release, err := archive.WithProcSelfFD(&archive.TarOptions{NoOverwriteDirNonDir: !o.ReplaceDirs})
	if err != nil {
		return err
	}
	defer release()
	return f.inside(ctx, func(b base) error {
		if user := cmp.Or(f.Spec.User, b.Config.User); o.Chown && user != "" {
			ids, err := lookUpUser("/", user, nil)
			if err != nil {
				return err
			}
			options.ChownOpts = &archive.ChownOpts{UID: int(ids.UID), GID: int(ids.GID)}
		}
		return cptar.Unpack(ctx, fromRoot(dir+"/"), content, options)
	})
}

// Sizes returns the bytes that each container has written outside its mounts, by its id.
func (e *Engine) Sizes(ctx context.Context) (map[string]int64, error) {
	sizes := map[string]int64{}
	return sizes, e.do(ctx, func(c *client) error {
		var all []*snapshots.UsageRequest
		err := e.eachContainer(ctx, c, func(m *containers.Container) {
			all = append(all, &snapshots.UsageRequest{Snapshotter: m.GetSnapshotter(), Key: m.GetID()})
		})
		for _, req := range all {
			usage, _ := c.snapshots.Usage(ctx, req) // it may have been removed
			sizes[req.GetKey()] = usage.GetSize()
		}
		return err
	})
}
