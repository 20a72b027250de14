package containerd

import (
	"context"
	"runtime"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
)

// tree has the documents of an image for this node's platform.
type tree struct {
	path   []oci.Descriptor // from the image's root through indexes and the manifest to the configuration
	layers []oci.Descriptor
	config oci.Image
	docker dockerSettings
}

// walk reads the documents of an image by read.
func walk(ctx context.Context, d oci.Descriptor, read func(context.Context, oci.Descriptor, any) error) (tree, error) {
	var config imageConfig
	v, err := imagearchive.Walk(d, runtime.GOARCH, func(d oci.Descriptor, into any) error {
		if standard, ok := into.(*oci.Image); ok {
			config.standard = standard
			into = &config
		}
		return read(ctx, d, into)
	})
	return tree{path: v.Path, layers: v.Layers, config: v.Config, docker: config.docker}, err
}

func (t tree) size() (n int64) {
	for _, d := range t.layers {
		n += d.Size
	}
	return n
}
