package registry

import (
	"context"
	"fmt"
	"io"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/registry/remote"

	"github.com/swarmnet/swarmnet/model"
)

// BlobSource returns a blob from an offset on.
type BlobSource func(ctx context.Context, d oci.Descriptor, offset int64) (io.ReadCloser, error)

// Fetch calls use with the root and the blobs of an image at each mirror that has it, and then at its registry, until
// use succeeds.
func (c Client) Fetch(ctx context.Context, ref model.ImageRef, use func(root oci.Descriptor, blobs BlobSource) error,
) error {
	return c.each(ctx, ref, func(repo *remote.Repository, root oci.Descriptor) error { return use(root, blobsOf(repo)) })
}

func blobsOf(repo *remote.Repository) BlobSource {
	return func(ctx context.Context, d oci.Descriptor, offset int64) (io.ReadCloser, error) {
		body, err := openBlob(ctx, repo, d, offset)
		return body, registryError(err, repo.Reference.Registry)
	}
}

// openBlob returns a blob from an offset on. A registry that knows no ranges sends the beginning again.
func openBlob(ctx context.Context, repo *remote.Repository, d oci.Descriptor, offset int64) (io.ReadCloser, error) {
	body, err := repo.Fetch(ctx, d)
	if err != nil {
		return nil, err
	}
	if seeker, ok := body.(io.Seeker); ok {
		if _, err := seeker.Seek(offset, io.SeekStart); err == nil {
			return body, nil
		}
	}
	if _, err := io.CopyN(io.Discard, body, offset); err != nil {
		body.Close()
		return nil, &LaterError{Err: fmt.Errorf("the download broke off: %w", err)}
	}
	return body, nil
}
