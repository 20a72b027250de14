package containerd

import (
	"context"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
)

// Summary returns the summary of this node's copy of an image with a digest. It is incomplete if there is no readable
// copy. If the image was loaded under this name, its platforms are only those that the node has.
func (e *Engine) Summary(ctx context.Context, ref model.ImageRef) registry.Summary {
	found := registry.Summary{Digest: ref.Digest}
	_ = e.do(ctx, func(c *client) error { // a manager needs no containerd
		all, err := c.list(ctx)
		for _, s := range all {
			isFirstCopy := s.ref.Digest == ref.Digest && !found.Complete
			if s.ref != ref && !isFirstCopy {
				continue
			}
			t, err := c.documentsOf(ctx, s)
			if err != nil {
				continue
			}
			found.Complete = true
			found.Volumes = imagearchive.VolumePaths(t.config.Config)
			found.Platforms = c.indexPlatforms(ctx, s)
			if s.ref == ref {
				found.Platforms = c.platforms(ctx, s)
			}
		}
		return err
	})
	return found
}

// platforms returns those of a stored image. A loaded one has only this node's, because no registry need have the
// others of its index.
func (c *client) platforms(ctx context.Context, s *stored) []string {
	if s.loaded().IsZero() {
		return c.indexPlatforms(ctx, s)
	}
	t, err := c.documentsOf(ctx, s)
	if err != nil {
		return nil
	}
	return []string{t.config.OS + "/" + t.config.Architecture}
}

// indexPlatforms returns all platforms that a stored image lists, or none if it is damaged.
func (c *client) indexPlatforms(ctx context.Context, s *stored) []string {
	decode := func(d oci.Descriptor, into any) error { return c.read(ctx, d, into) }
	found, _ := registry.PlatformsOf(rootOf(s.records[0]), decode)
	return found
}
