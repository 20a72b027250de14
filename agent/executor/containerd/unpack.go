package containerd

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/containerd/containerd/api/services/diff/v1"
	"github.com/containerd/containerd/api/services/snapshots/v1"
	"github.com/containerd/containerd/api/types"
	"github.com/opencontainers/image-spec/identity"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// snapshot returns the name of the snapshot with all layers.
func (t tree) snapshot() string { return identity.ChainID(t.config.RootFS.DiffIDs).String() }

// unpack makes the missing snapshots of an image, and ties all its parts to its root. ctx has a lease.
func (c *client) unpack(ctx context.Context, t tree) error {
	snapshotter, _, err := c.snapshotter(ctx, t)
	if err != nil {
		return err
	}
	refs, parent := map[string]string{"snapshot." + snapshotter: t.snapshot()}, ""
	for i, chain := range identity.ChainIDs(slices.Clone(t.config.RootFS.DiffIDs)) {
		l := layer{t.layers[i], t.config.RootFS.DiffIDs[i].String(), snapshotter, parent, chain.String()}
		if err := c.apply(ctx, l); err != nil {
			return fmt.Errorf("layer %d: %w", i+1, plain(err))
		}
		refs[fmt.Sprint("content.l.", i)], parent = l.blob.Digest.String(), l.name
	}
	for i, d := range t.path[1:] {
		refs[fmt.Sprint("content.path.", i)] = d.Digest.String()
	}
	return c.refer(ctx, t.path[0].Digest, refs)
}

// ensureUnpacked returns the snapshotter to use, and unpacks an image there if necessary. That is so if another tool
// has stored the image, or if the snapshotter has changed.
func (c *client) ensureUnpacked(ctx context.Context, t tree) (snapshotter string, err error) {
	snapshotter, unpacked, err := c.snapshotter(ctx, t)
	if err == nil && !unpacked {
		err = c.leased(ctx, func(ctx context.Context) error { return c.unpack(ctx, t) })
	}
	return snapshotter, err
}

// layer describes the step from one snapshot to the next.
type layer struct {
	blob                              oci.Descriptor
	diffID, snapshotter, parent, name string
}

func (c *client) apply(ctx context.Context, l layer) error {
	if err := c.retain(ctx, "snapshots/"+l.snapshotter, l.name); err != nil {
		return err
	}
	_, err := c.snapshots.Stat(ctx, &snapshots.StatSnapshotRequest{Snapshotter: l.snapshotter, Key: l.name})
	if status.Code(err) != codes.NotFound {
		return err
	}
	key := "extract-" + rand.Text()
	mounts, err := c.files(ctx, key, base{Snapshotter: l.snapshotter, Snapshot: l.parent})
	if err != nil {
		return err
	}
	done, err := diff.NewDiffClient(c.conn).Apply(ctx,
		&diff.ApplyRequest{Diff: toAPI(l.blob), Mounts: mounts})
	if err != nil {
		return err
	}
	if got := done.GetApplied().GetDigest(); got != l.diffID {
		return fmt.Errorf("it is damaged: its files have the digest %s instead of %q", got, l.diffID)
	}
	if err := syncSnapshot(mounts); err != nil {
		return err
	}
	_, err = c.snapshots.Commit(ctx, &snapshots.CommitSnapshotRequest{Snapshotter: l.snapshotter, Name: l.name, Key: key})
	return unless(codes.AlreadyExists, err)
}

// syncFS writes the file system of dir to its disk. Otherwise a power failure could leave its files empty.
func syncFS(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}

// writableDir returns the directory that receives the changes to a snapshot.
func writableDir(m *types.Mount) string {
	for _, option := range m.GetOptions() {
		if dir, ok := strings.CutPrefix(option, "upperdir="); ok {
			return dir
		}
	}
	return m.GetSource()
}

func toAPI(d oci.Descriptor) *types.Descriptor {
	return &types.Descriptor{MediaType: d.MediaType, Digest: d.Digest.String(), Size: d.Size}
}
