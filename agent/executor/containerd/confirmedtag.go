package containerd

import (
	"context"
	"slices"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
)

// unconfirmedLabel marks a record NAME:TAG@DIGEST whose tag neither the registry nor a load has confirmed.
// Anyone can pair any tag with any digest, so the tag must not lead to this image, here or on another node.
const unconfirmedLabel = "swarmnet.tag-unconfirmed"

// hasConfirmedTag reports whether the image may serve those who name only its tag.
func (s *stored) hasConfirmedTag() bool {
	return s.ref.Tag != "" && s.records[0].GetLabels()[unconfirmedLabel] == ""
}

// registryConfirmsTag reports whether the registry has the digest of ref under its tag. That holds for any ref with
// only one of them. It requests no manifest, which Docker Hub would count as a pull.
func (e *Engine) registryConfirmsTag(ctx context.Context, ref model.ImageRef) (confirmed bool) {
	if ref.Tag == "" || ref.Digest == "" {
		return true
	}
	tag := ref
	tag.Digest = ""
	_ = e.Registries.Optional().Fetch(ctx, tag, func(root oci.Descriptor, _ registry.BlobSource) error {
		confirmed = root.Digest.String() == ref.Digest
		return nil
	}) // after a failure, the image only lacks its tag
	return confirmed
}

// loadConfirmsTag reports whether the digest of ref was loaded under its tag. copies are those of the digest.
func (e *Engine) loadConfirmsTag(ctx context.Context, ref model.ImageRef, copies []Copy) bool {
	if ref.Tag == "" || slices.ContainsFunc(copies, func(c Copy) bool { return c.OfManager }) {
		return true
	}
	if e.Peers == nil || copies[0].Loaded.IsZero() {
		return false
	}
	// The load of a worker counts if the managers offer it for the tag. They answer a worker only if it may use that tag.
	tag := ref
	tag.Digest = ""
	return slices.ContainsFunc(e.Peers(ctx, tag), func(c Copy) bool { return c.Root.Digest.String() == ref.Digest })
}
