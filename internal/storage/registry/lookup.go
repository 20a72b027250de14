package registry

import (
	"context"
	"runtime"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/registry/remote"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/model"
)

// Summary has the facts of an image that go into a service's spec.
type Summary struct {
	Digest string
	// Complete is set if Platforms and Volumes are known.
	Complete  bool
	Platforms []string // see PlatformsOf
	Volumes   []string // the paths of its VOLUME instructions
}

// Lookup returns the complete summary of an image, or an error. It repeats the requests that a busy registry refuses.
//
// has is the digest of the caller's own copy, or empty. If the image has that digest, Lookup returns only the digest,
// because Docker Hub counts the request for a manifest as a pull.
func (c Client) Lookup(ctx context.Context, ref model.ImageRef, has string) (found Summary, err error) {
	c.retries = true
	err = c.each(ctx, ref, func(repo *remote.Repository, root oci.Descriptor) (err error) {
		found = Summary{Digest: root.Digest.String()}
		if found.Digest != has {
			found, err = summarise(root, documentsOf(ctx, repo, root))
		}
		return err
	})
	if err != nil {
		return Summary{}, About(ref, err)
	}
	return found, nil
}

func summarise(root oci.Descriptor, decode imagearchive.Decoder) (Summary, error) {
	platforms, err := PlatformsOf(root, decode)
	if err != nil {
		return Summary{}, err
	}
	config, err := imagearchive.AnyConfig(root, runtime.GOARCH, decode)
	if err != nil {
		return Summary{}, err
	}
	volumes := imagearchive.VolumePaths(config.Config)
	return Summary{Digest: root.Digest.String(), Complete: true, Platforms: platforms, Volumes: volumes}, nil
}
