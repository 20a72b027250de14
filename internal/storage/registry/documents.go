package registry

import (
	"context"
	"encoding/json"
	"errors"
	"runtime"
	"slices"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/model"
)

// Platforms returns those of an image with a digest, as OS/ARCHITECTURE. It returns none if they cannot be found out.
func (c Client) Platforms(ctx context.Context, ref model.ImageRef) []string {
	repo, root, err := c.open(ctx, ref)
	if err != nil {
		return nil
	}
	return PlatformsOf(ctx, root, readerOf(repo))
}

// readerOf returns a function that decodes a document of a repository.
func readerOf(repo content.Fetcher) func(context.Context, oci.Descriptor, any) error {
	return func(ctx context.Context, d oci.Descriptor, into any) error {
		if d.Size > imagearchive.MaxDocument {
			return errors.ErrUnsupported
		}
		data, err := content.FetchAll(ctx, repo, d)
		return errors.Join(err, json.Unmarshal(data, into))
	}
}

// PlatformsOf is like Client.Platforms, for an image whose documents read decodes.
func PlatformsOf(ctx context.Context, root oci.Descriptor, read func(context.Context, oci.Descriptor, any) error,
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

// ImageVolumes asks the registry for the paths of an image's VOLUME instructions.
func (c Client) ImageVolumes(ctx context.Context, ref model.ImageRef) ([]string, error) {
	repo, root, err := c.open(ctx, ref)
	if err != nil {
		return nil, err
	}
	read := readerOf(repo)
	v, err := imagearchive.Walk(root, runtime.GOARCH, func(d oci.Descriptor, into any) error { return read(ctx, d, into) })
	return imagearchive.VolumePaths(v.Config.Config), err
}
