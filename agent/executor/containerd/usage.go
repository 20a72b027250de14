package containerd

import (
	"context"
	"slices"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/snapshots/v1"
	"github.com/opencontainers/image-spec/identity"
	"google.golang.org/grpc/codes"

	"github.com/swarmnet/swarmnet/model"
)

// ImageUsage is the disk space of an image under one name.
type ImageUsage struct {
	Ref model.ImageRef // as in Image
	// Parts has the bytes of its blobs and unpacked layers. Images share the parts that have the same key.
	Parts map[string]int64
}

// ImageUsages measures the images, ordered by name.
func (e *Engine) ImageUsages(ctx context.Context) (out []ImageUsage, err error) {
	err = e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		for _, s := range all {
			parts, err := c.partsOf(ctx, s)
			if err != nil {
				return err
			}
			out = append(out, ImageUsage{c.describe(ctx, s).Ref, parts})
		}
		return err
	})
	return out, err
}

func (c *client) partsOf(ctx context.Context, s *stored) (map[string]int64, error) {
	t, _ := c.documentsOf(ctx, s) // a damaged image may count as empty
	parts := map[string]int64{}
	for _, d := range slices.Concat(t.path, t.layers) {
		parts["blob "+d.Digest.String()] = d.Size
	}
	if len(t.config.RootFS.DiffIDs) == 0 {
		return parts, nil
	}
	snapshotter, _, err := c.snapshotter(ctx, t)
	if err != nil {
		return nil, err
	}
	for _, chain := range identity.ChainIDs(slices.Clone(t.config.RootFS.DiffIDs)) {
		parts["snapshot "+chain.String()], err = c.snapshotSize(ctx, snapshotter, chain.String())
		if err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// ContainerSize returns the bytes that a task has written outside its mounts, or 0 if it has no container.
func (e *Engine) ContainerSize(ctx context.Context, id model.TaskID) (size int64, err error) {
	err = e.do(ctx, func(c *client) error {
		m, err := c.containers.Get(ctx, &containers.GetContainerRequest{ID: string(id)})
		if err == nil {
			size, err = c.snapshotSize(ctx, m.GetContainer().GetSnapshotter(), m.GetContainer().GetSnapshotKey())
		}
		return unless(codes.NotFound, err)
	})
	return size, err
}

// snapshotSize returns the bytes of a snapshot without its parents, or 0 if it does not exist.
func (c *client) snapshotSize(ctx context.Context, snapshotter, key string) (int64, error) {
	usage, err := c.snapshots.Usage(ctx, &snapshots.UsageRequest{Snapshotter: snapshotter, Key: key})
	return usage.GetSize(), unless(codes.NotFound, err)
}
