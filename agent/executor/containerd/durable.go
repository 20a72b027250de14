package containerd

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/api/services/content/v1"
	"github.com/containerd/containerd/api/services/snapshots/v1"
	"github.com/containerd/containerd/api/types"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
)

// containerd syncs its records, but not always the files that they name. So we sync those before we report success.
// The power can also fail in between, so a record alone does not prove that its files exist.

// unsyncedLabel marks a native snapshot until its copy of the image is on the disk. No container has used it yet.
const unsyncedLabel = "swarmnet.unsynced"

// prepareSnapshot creates a writable snapshot.
func (c *client) prepareSnapshot(ctx context.Context, req *snapshots.PrepareSnapshotRequest) ([]*types.Mount, error) {
	made, err := c.snapshots.Prepare(ctx, req)
	// A directory whose record was lost is in the way once: containerd removes it when it fails.
	if err != nil && strings.Contains(err.Error(), unix.EEXIST.Error()) {
		made, err = c.snapshots.Prepare(ctx, req)
	}
	return made.GetMounts(), ofSnapshotter(err)
}

// containerFiles returns the mounts of a container's snapshot. It makes a fresh one if there is none, or if a power
// failure has interrupted its creation.
func (c *client) containerFiles(ctx context.Context, id string, b base) (mounts []*types.Mount, fresh bool, err error) {
	mounts, err = c.newContainerFiles(ctx, id, b)
	if status.Code(err) != codes.AlreadyExists {
		return mounts, true, err
	}
	kept, err := c.snapshots.Mounts(ctx, &snapshots.MountsRequest{Snapshotter: b.Snapshotter, Key: id})
	if err != nil {
		return nil, false, err
	}
	record, err := c.snapshots.Stat(ctx, &snapshots.StatSnapshotRequest{Snapshotter: b.Snapshotter, Key: id})
	if err != nil {
		return nil, false, err
	}
	unsynced := record.GetInfo().GetLabels()[unsyncedLabel] != ""
	if !unsynced && !slices.ContainsFunc(kept.GetMounts(), directoryLost) {
		return kept.GetMounts(), false, nil
	}
	_, err = c.snapshots.Remove(ctx, &snapshots.RemoveSnapshotRequest{Snapshotter: b.Snapshotter, Key: id})
	if err != nil {
		return nil, false, err
	}
	mounts, err = c.newContainerFiles(ctx, id, b)
	return mounts, true, err
}

// newContainerFiles creates a container's snapshot. An overlay begins empty, so only a native one has files to sync.
func (c *client) newContainerFiles(ctx context.Context, id string, b base) ([]*types.Mount, error) {
	if b.Snapshotter != native {
		return c.files(ctx, id, b)
	}
	mounts, err := c.prepareSnapshot(ctx, &snapshots.PrepareSnapshotRequest{
		Snapshotter: native, Key: id, Parent: b.Snapshot, Labels: map[string]string{unsyncedLabel: "true"},
	})
	if err != nil {
		return nil, err
	}
	if err := syncSnapshot(mounts); err != nil {
		return nil, err
	}
	_, err = c.snapshots.Update(ctx, &snapshots.UpdateSnapshotRequest{
		Snapshotter: native, Info: &snapshots.Info{Name: id},
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"labels." + unsyncedLabel}},
	})
	return mounts, err
}

// directoryLost reports whether a snapshot has no directory. If no snapshot has one, their disk may just be unmounted.
func directoryLost(m *types.Mount) bool {
	dir := writableDir(m)
	all := filepath.Dir(dir)
	if m.GetType() == "overlay" {
		all = filepath.Dir(all)
	}
	_, err := os.Lstat(dir)
	return errors.Is(err, fs.ErrNotExist) && exists(all) && !isEmpty(all)
}

func syncSnapshot(mounts []*types.Mount) error {
	for _, m := range mounts {
		if err := syncFS(writableDir(m)); err != nil {
			return err
		}
	}
	return nil
}

// syncBlobs syncs the names of the stored blobs. containerd has synced their content.
func (c *client) syncBlobs(ctx context.Context) error {
	root, err := c.contentRoot(ctx)
	if root == "" {
		return err
	}
	dirs, _ := filepath.Glob(filepath.Join(root, "blobs", "*")) // one for each algorithm
	for _, dir := range dirs {
		if err := atomicfile.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// confirmBlob reports whether a recorded blob has its file. If not, it deletes the record, so that containerd accepts
// the blob again.
func (c *client) confirmBlob(ctx context.Context, d digest.Digest) (bool, error) {
	stream, err := c.content.Read(ctx, &content.ReadContentRequest{Digest: d.String(), Size: 1})
	for err == nil {
		_, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		return true, nil
	}
	if status.Code(err) == codes.NotFound {
		_, err = c.content.Delete(ctx, &content.DeleteContentRequest{Digest: d.String()})
	}
	return false, unless(codes.NotFound, err)
}
