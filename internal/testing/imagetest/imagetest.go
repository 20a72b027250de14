// Package imagetest makes archives of images with several platforms, and layers with this machine's programs.
package imagetest

import (
	"archive/tar"
	"bytes"
	_ "crypto/sha256" // for package digest
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// Files are the content of a layer or of an archive, by path.
type Files map[string][]byte

var version = specs.Versioned{SchemaVersion: 2}

// Tar returns the files as a tar archive. They are executable.
func (f Files) Tar() []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(f)) {
		_ = w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(f[name]))}) // memory cannot fail
		_, _ = w.Write(f[name])
	}
	w.Close()
	return out.Bytes()
}

// Path returns that of a blob in an archive.
func Path(blob []byte) string { return "blobs/sha256/" + digest.FromBytes(blob).Encoded() }

func (f Files) add(mediaType string, blob []byte) oci.Descriptor {
	f[Path(blob)] = blob
	return oci.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(blob), Size: int64(len(blob))}
}

// Image adds an image for linux/ARCHITECTURE[/VARIANT] that runs /app. Its last layer has that text in /platform.
func (f Files) Image(arch string, layers ...Files) oci.Descriptor {
	config := oci.Image{Config: oci.ImageConfig{Cmd: []string{"/app"}, StopSignal: "SIGKILL"}}
	config.OS = "linux"
	config.Architecture, config.Variant, _ = strings.Cut(arch, "/")
	config.RootFS.Type = "layers"
	m := oci.Manifest{Versioned: version, MediaType: oci.MediaTypeImageManifest}
	for _, layer := range append(layers, Files{"platform": []byte(arch)}) {
		d := f.add(oci.MediaTypeImageLayer, layer.Tar())
		m.Layers = append(m.Layers, d)
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, d.Digest)
	}
	m.Config = f.add(oci.MediaTypeImageConfig, marshal(config))
	d := f.add(m.MediaType, marshal(m))
	d.Platform = &config.Platform
	return d
}

// Absent returns an entry for an index whose blobs are in no archive.
func Absent(arch string) oci.Descriptor { return Files{}.Image(arch, Files{"absent": nil}) }

// Index adds an index.
func (f Files) Index(entries ...oci.Descriptor) oci.Descriptor {
	index := oci.Index{Versioned: version, MediaType: oci.MediaTypeImageIndex, Manifests: entries}
	return f.add(index.MediaType, marshal(index))
}

// Named returns a copy of the files whose index.json also has a name for each of some roots.
func (f Files) Named(name string, roots ...oci.Descriptor) Files {
	index := oci.Index{Versioned: version}
	_ = json.Unmarshal(f[oci.ImageIndexFile], &index) // there may be none yet
	for _, d := range roots {
		d.Annotations = map[string]string{"io.containerd.image.name": name}
		index.Manifests = append(index.Manifests, d)
	}
	f = maps.Clone(f)
	f[oci.ImageIndexFile] = marshal(index)
	return f
}

func marshal(v any) []byte {
	text, _ := json.Marshal(v) // texts and numbers cannot fail
	return text
}
