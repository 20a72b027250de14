package registrytest

import (
	"encoding/json"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// PushStub stores an image that serves only for lookups, and returns its digest. It declares one VOLUME.
// With several architectures, it has an index.
func (r *Registry) PushStub(tag, volume string, architectures ...string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.blobs == nil {
		r.blobs, r.tags = map[string][]byte{}, map[string]string{}
	}
	store := func(mediaType string, doc any) oci.Descriptor {
		data, _ := json.Marshal(doc)
		d := oci.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
		r.blobs[d.Digest.String()] = data
		return d
	}
	version := specs.Versioned{SchemaVersion: 2}
	settings := oci.ImageConfig{Volumes: map[string]struct{}{volume: {}}}
	layer := store(oci.MediaTypeImageLayer, "no archive")
	files := oci.RootFS{Type: "layers", DiffIDs: []digest.Digest{layer.Digest}}
	var manifests []oci.Descriptor
	for _, arch := range architectures {
		platform := oci.Platform{OS: "linux", Architecture: arch}
		config := store(oci.MediaTypeImageConfig, oci.Image{Platform: platform, Config: settings, RootFS: files})
		manifest := store(oci.MediaTypeImageManifest,
			oci.Manifest{Versioned: version, Config: config, Layers: []oci.Descriptor{layer}})
		manifest.Platform = &platform
		manifests = append(manifests, manifest)
	}
	root := manifests[0]
	if len(manifests) > 1 {
		root = store(oci.MediaTypeImageIndex, oci.Index{Versioned: version, Manifests: manifests})
	}
	r.tags[tag] = root.Digest.String()
	return r.tags[tag]
}
