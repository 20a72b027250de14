package containerd

import (
	"context"
	"io"
	"runtime"
	"slices"

	"github.com/containerd/containerd/api/services/content/v1"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
)

// Load stores the images of a tar archive in the format of Docker or OCI. It may be compressed with gzip, zstd, xz or
// bzip2. If one of them is damaged or does not fit this node, none gets its name.
func (e *Engine) Load(ctx context.Context, archive io.Reader) ([]Image, error) {
	return e.loading(ctx, func(ctx context.Context, c *client) ([]Image, error) {
		a, err := imagearchive.Read(archive, blobStore{ctx, c})
		if err != nil {
			return nil, err
		}
		images, err := a.Images(nil)
		if err != nil {
			return nil, err
		}
		var names []imagearchive.Named
		for _, im := range images {
			if _, fits := im.For(runtime.GOARCH); !fits {
				return nil, im.Misfit("this node is", runtime.GOARCH)
			}
			names = append(names, im.Named)
		}
		return c.load(ctx, a, names)
	})
}

// CheckUpload returns an error if containerd does not answer.
func (e *Engine) CheckUpload(ctx context.Context) error {
	return e.do(ctx, func(*client) error { return nil })
}

// Upload is Load for an archive that a client has prepared. request gets those of the layers that the node lacks, and
// returns the archive. The others are not collected meanwhile, even if their images are removed.
func (e *Engine) Upload(ctx context.Context, layers []string, request func(missing []string) (io.Reader, error),
) ([]Image, error) {
	return e.loading(ctx, func(ctx context.Context, c *client) ([]Image, error) {
		var missing []string
		for _, layer := range layers {
			stored, err := c.has(ctx, digest.Digest(layer))
			if err != nil {
				return nil, err
			}
			if !stored {
				missing = append(missing, layer)
			}
		}
		archive, err := request(missing)
		if err != nil {
			return nil, err
		}
		a, err := imagearchive.Read(archive, blobStore{ctx, c})
		if err != nil {
			return nil, err
		}
		names, err := a.Names()
		if err != nil {
			return nil, err
		}
		return c.load(ctx, a, names)
	})
}

// loading calls load with a lease.
func (e *Engine) loading(ctx context.Context, load func(context.Context, *client) ([]Image, error),
) (out []Image, err error) {
	ctx, cancel := context.WithCancel(ctx) // ends the streams of blobStore
	defer cancel()
	err = e.do(ctx, func(c *client) error {
		return c.leased(ctx, func(ctx context.Context) error {
			out, err = load(ctx, c)
			return err
		})
	})
	return out, err
}

// load unpacks all images before it names the first.
func (c *client) load(ctx context.Context, a *imagearchive.Archive, names []imagearchive.Named) ([]Image, error) {
	var trees []tree
	for _, n := range names {
		t, err := c.unpackFrom(ctx, a, n.Root)
		if err != nil {
			return nil, registry.About(n.Ref, plain(err))
		}
		trees = append(trees, t)
	}
	var out []Image
	for i, n := range names {
		im, err := c.install(ctx, n.Ref, trees[i], map[string]string{loadedLabel: "true"})
		if err != nil {
			return out, registry.About(n.Ref, plain(err))
		}
		out = append(out, im)
	}
	return out, nil
}

// unpackFrom makes sure that containerd has all parts of an archive's image, and unpacks it.
func (c *client) unpackFrom(ctx context.Context, a *imagearchive.Archive, root oci.Descriptor) (tree, error) {
	t, err := walk(ctx, root, func(_ context.Context, d oci.Descriptor, into any) error { return a.Decode(d, into) })
	if err != nil {
		return t, err
	}
	for _, d := range slices.Concat(t.path, t.layers) {
		stored, err := c.has(ctx, d.Digest)
		if err != nil {
			return t, err
		}
		if stored {
			continue
		}
		implied, err := a.Open(d.Digest)
		if err != nil {
			return t, err
		}
		if _, err := c.write(ctx, implied); err != nil {
			return t, err
		}
	}
	return t, c.unpack(ctx, t)
}

// blobStore is containerd's content store during one load. Its context has a lease.
type blobStore struct {
	ctx context.Context
	c   *client
}

func (s blobStore) Put(r io.Reader) (oci.Descriptor, error) {
	d, err := s.c.write(s.ctx, r)
	return d, plain(err)
}

func (s blobStore) Open(d digest.Digest) (io.Reader, error) {
	stream, err := s.c.content.Read(s.ctx, &content.ReadContentRequest{Digest: d.String()})
	if err != nil {
		return nil, err
	}
	return chunks.Reader(stream.Recv), nil
}
