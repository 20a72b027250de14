package containerd

import (
	"context"

	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
)

// Platforms returns those of an image with a digest, as OS/ARCHITECTURE. It returns none if they cannot be found out.
// If it was loaded under this name, they are only those that the node has, unless it is always pulled.
func (e *Engine) Platforms(ctx context.Context, ref model.ImageRef, p model.PullPolicy) (found []string) {
	_ = e.do(ctx, func(c *client) error { // a manager needs no containerd
		all, err := c.list(ctx)
		for _, s := range all {
			switch {
			case s.ref == ref && p != model.PullAlways:
				found = c.platforms(ctx, s)
			case s.ref.Digest == ref.Digest && found == nil:
				found = registry.PlatformsOf(ctx, rootOf(s.records[0]), c.read)
			}
		}
		return err
	})
	if found == nil && p != model.PullNever {
		return e.Registries.Platforms(ctx, ref)
	}
	return found
}

// platforms returns those of a stored image. A loaded one has only this node's, because no registry need have the
// others of its index.
func (c *client) platforms(ctx context.Context, s *stored) []string {
	if s.loaded().IsZero() {
		return registry.PlatformsOf(ctx, rootOf(s.records[0]), c.read)
	}
	t, err := c.documentsOf(ctx, s)
	if err != nil {
		return nil
	}
	return []string{t.config.OS + "/" + t.config.Architecture}
}
