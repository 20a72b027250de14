package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"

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
				found = platformsOf(ctx, rootOf(s.records[0]), c.read)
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
		return platformsOf(ctx, rootOf(s.records[0]), c.read)
	}
	t, err := c.documentsOf(ctx, s)
	if err != nil {
		return nil
	}
	return []string{t.config.OS + "/" + t.config.Architecture}
}

// Platforms is like that of Engine, but always asks the registry.
func (r Registries) Platforms(ctx context.Context, ref model.ImageRef) []string {
	repo, root, err := r.open(ctx, ref)
	if err != nil {
		return nil
	}
	return platformsOf(ctx, root, readerOf(repo))
}

// readerOf returns a function that decodes a document of a repository.
func readerOf(repo content.Fetcher) func(context.Context, oci.Descriptor, any) error {
	return func(ctx context.Context, d oci.Descriptor, into any) error {
		if d.Size > maxDocument {
			return errors.ErrUnsupported
		}
		data, err := content.FetchAll(ctx, repo, d)
		return errors.Join(err, json.Unmarshal(data, into))
	}
}

func platformsOf(ctx context.Context, root oci.Descriptor, read func(context.Context, oci.Descriptor, any) error,
) (found []string) {
	var doc struct {
		Manifests []oci.Descriptor
		Config    oci.Descriptor
	}
	if read(ctx, root, &doc) != nil {
		return nil
	}
	if doc.Config.Digest != "" {
		doc.Manifests = []oci.Descriptor{{Platform: &oci.Platform{}}}
		if read(ctx, doc.Config, doc.Manifests[0].Platform) != nil {
			return nil
		}
	}
	for _, d := range doc.Manifests {
		if d.Platform == nil { // it may run anywhere
			return nil
		}
		name := d.Platform.OS + "/" + d.Platform.Architecture
		if d.Platform.OS != "unknown" && model.ValidatePlatform(name) == nil { // attestations are for unknown
			found = append(found, name)
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}
