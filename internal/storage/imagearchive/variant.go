package imagearchive

import (
	"errors"
	"fmt"
	"slices"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// maxIndexes bounds the nesting of indexes.
const maxIndexes = 4

var errNoImage = errors.New("it is not an image in the format of OCI or of Docker's schema 2")

// Decoder decodes a JSON document of an image.
type Decoder func(d oci.Descriptor, into any) error

// Variant is the part of an image for one platform.
type Variant struct {
	Path   []oci.Descriptor // from the image's root through indexes and the manifest to the configuration
	Layers []oci.Descriptor
	Config oci.Image
}

// Platform returns OS/ARCHITECTURE.
func (v Variant) Platform() string { return v.Config.OS + "/" + v.Config.Architecture }

func (v Variant) manifest() oci.Descriptor { return v.Path[len(v.Path)-2] }

// document is an index or a manifest.
type document struct {
	Manifests, Layers []oci.Descriptor
	Config            oci.Descriptor
}

// Walk returns the variant that nodes of an architecture run. The choice does not depend on the blobs that are at
// hand, so a digest means the same on all those nodes.
func Walk(d oci.Descriptor, arch string, decode Decoder) (Variant, error) {
	var path []oci.Descriptor
	for range maxIndexes + 1 {
		var doc document
		if err := decode(d, &doc); err != nil {
			return Variant{}, err
		}
		path = append(path, d)
		if doc.Config.Digest != "" {
			v, err := doc.variant(path, decode)
			if err == nil && !runsOn(v.Config.Platform, arch) {
				err = fmt.Errorf("it is for %q, and this node is linux/%s", v.Platform(), arch)
			}
			return v, err
		}
		if len(doc.Manifests) == 0 {
			break
		}
		var ok bool
		if d, ok = choose(doc.Manifests, arch); !ok {
			return Variant{}, fmt.Errorf("it has no variant for linux/%s", arch)
		}
	}
	return Variant{}, errNoImage
}

// AnyConfig returns the configuration of the variant for an architecture. If the image has no such variant, it returns
// that of the first, because other nodes may run that.
func AnyConfig(d oci.Descriptor, arch string, decode Decoder) (config oci.Image, err error) {
	isAttestation := func(d oci.Descriptor) bool { return d.Platform != nil && d.Platform.OS == "unknown" }
	for range maxIndexes + 1 {
		var doc document
		if err := decode(d, &doc); err != nil {
			return config, err
		}
		if doc.Config.Digest != "" {
			err = decode(doc.Config, &config)
			return config, err
		}
		variants := slices.DeleteFunc(doc.Manifests, isAttestation)
		if len(variants) == 0 {
			break
		}
		d = variants[0]
		if own, ok := choose(variants, arch); ok {
			d = own
		}
	}
	return config, errNoImage
}

// variant reads the configuration of the manifest at the end of a path.
func (doc document) variant(path []oci.Descriptor, decode Decoder) (Variant, error) {
	v := Variant{Path: append(slices.Clip(path), doc.Config), Layers: doc.Layers}
	if err := decode(doc.Config, &v.Config); err != nil {
		return v, err
	}
	// Cross-builds often leave the builder's platform in the configuration.
	if listed := v.manifest().Platform; listed != nil && len(path) > 1 {
		v.Config.Platform = *listed
	}
	if want := len(v.Config.RootFS.DiffIDs); len(v.Layers) == 0 || len(v.Layers) != want {
		return v, fmt.Errorf("its manifest has %d layers, and its configuration %d", len(v.Layers), want)
	}
	return v, nil
}
