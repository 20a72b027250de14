package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/model"
)

// documentsOf returns the decoder for the documents of an image. It fetches each of them once.
func documentsOf(ctx context.Context, repo *remote.Repository, root oci.Descriptor) imagearchive.Decoder {
	fetched := map[digest.Digest][]byte{}
	return func(d oci.Descriptor, into any) (err error) {
		if d.Size > imagearchive.MaxDocument {
			return notAnImage(repo)
		}
		var store content.Fetcher = repo
		if d.Digest == root.Digest { // a registry of static files may send it with any media type
			store = repo.Manifests()
		}
		if fetched[d.Digest] == nil {
			fetched[d.Digest], err = content.FetchAll(ctx, store, d)
		}
		switch {
		case errors.Is(err, errdef.ErrNotFound): // ErrNotInRegistry would say that the tag is missing
			return fmt.Errorf("the registry lacks its part %.19s: push it again", d.Digest)
		case err != nil:
			return registryError(err, repo.Reference.Registry)
		case json.Unmarshal(fetched[d.Digest], into) != nil:
			return notAnImage(repo)
		}
		return nil
	}
}

func notAnImage(repo *remote.Repository) error {
	return fmt.Errorf("%s answers, but not with an image", repo.Reference.Registry)
}

// PlatformsOf returns the platforms of an image, as OS/ARCHITECTURE. It returns none if the image may run anywhere.
func PlatformsOf(root oci.Descriptor, decode imagearchive.Decoder) (found []string, err error) {
	var doc struct {
		Manifests []oci.Descriptor
		Config    oci.Descriptor
	}
	if err := decode(root, &doc); err != nil {
		return nil, err
	}
	if doc.Config.Digest != "" {
		doc.Manifests = []oci.Descriptor{{Platform: &oci.Platform{}}}
		if err := decode(doc.Config, doc.Manifests[0].Platform); err != nil {
			return nil, err
		}
	}
	for _, d := range doc.Manifests {
		if d.Platform == nil {
			return nil, nil
		}
		name := d.Platform.OS + "/" + d.Platform.Architecture
		if d.Platform.OS != "unknown" && model.ValidatePlatform(name) == nil { // attestations are for unknown
			found = append(found, name)
		}
	}
	slices.Sort(found)
	return slices.Compact(found), nil
}
