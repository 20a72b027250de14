// Package labimage makes container images from static programs of this machine, so that labs need no registry.
package labimage

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
)

const manifestType = "application/vnd.oci.image.manifest.v1+json"

// compressBelow is the size from which a layer stays uncompressed, to save time.
const compressBelow = 1 << 20

// File is an entry of a layer. A name that ends with a slash is a directory.
type File struct {
	Name  string
	Mode  int64
	Owner int
	Data  []byte
	Link  string // target of a symbolic link
}

// Image is an OCI image in memory.
type Image struct {
	manifest []byte
	blobs    map[string][]byte // configuration and layers, by digest
	config   string
	layers   []string
}

// New returns an image. config has the settings of the OCI image format, such as Cmd and Env.
func New(config map[string]any, layers ...[]File) Image {
	im := Image{blobs: map[string][]byte{}}
	var described []any
	var diffIDs []string
	for _, files := range layers {
		layer := pack(files)
		d := describe("application/vnd.oci.image.layer.v1.tar", layer)
		diffIDs = append(diffIDs, d.Digest)
		if len(layer) < compressBelow {
			layer = compress(layer)
			d = describe(d.MediaType+"+gzip", layer)
		}
		im.blobs[d.Digest], im.layers, described = layer, append(im.layers, d.Digest), append(described, d)
	}
	settings := marshal(map[string]any{
		"architecture": runtime.GOARCH, "os": "linux", "created": "2026-01-01T00:00:00Z", "config": config,
		"rootfs": map[string]any{"type": "layers", "diff_ids": diffIDs},
	})
	d := describe("application/vnd.oci.image.config.v1+json", settings)
	im.blobs[d.Digest], im.config = settings, d.Digest
	im.manifest = marshal(map[string]any{"schemaVersion": 2, "mediaType": manifestType, "config": d, "layers": described})
	return im
}

// Whoami returns an image that runs `swarmnet whoami`. binary is the swarmnet program, which lies on top of base.
func Whoami(binary string, base ...[]File) (Image, error) {
	program, err := os.ReadFile(binary)
	if err != nil {
		return Image{}, err
	}
	if dynamic(program) {
		return Image{}, errors.New("this swarmnet needs libraries, which an image would lack: build it with `make build`")
	}
	top := []File{{Name: "bin/", Mode: 0o755}, {Name: "bin/swarmnet", Mode: 0o755, Data: program}}
	config := map[string]any{"Env": []string{"PATH=/bin"}, "Cmd": []string{"swarmnet", "whoami"}}
	return New(config, append(base, top)...), nil
}

// dynamic reports whether a program names a dynamic linker.
func dynamic(program []byte) bool {
	return bytes.Contains(program[:min(len(program), 4096)], []byte("/ld-"))
}

// Busybox returns a layer with a shell, the usual commands, and the users root and web.
func Busybox() ([]File, error) {
	program, err := os.ReadFile("/bin/busybox")
	if err != nil || dynamic(program) {
		return nil, errors.New("/bin/busybox is missing or needs libraries: install busybox-static")
	}
	files := []File{
		{Name: "bin/", Mode: 0o755}, {Name: "etc/", Mode: 0o755}, {Name: "tmp/", Mode: 0o1777},
		{Name: "bin/busybox", Mode: 0o755, Data: program},
		{Name: "etc/passwd", Mode: 0o644, Data: []byte("root:x:0:0::/:/bin/sh\nweb:x:1000:1000::/tmp:/bin/sh\n")},
		{Name: "etc/group", Mode: 0o644, Data: []byte("root:x:0:\nweb:x:1000:\nstaff:x:50:web\n")},
	}
	for name := range strings.FieldsSeq(`cat echo env false grep hostname httpd id ip kill ls mv nc nslookup ping ps
		sed sh sleep stty test touch true wget`) {
		files = append(files, File{Name: "bin/" + name, Mode: 0o777, Link: "busybox"})
	}
	return files, nil
}

// Archive returns the image in the form of `docker save`, which containerd and podman read, too. name has a tag.
func (im Image) Archive(name string) []byte {
	path := func(digest string) string { return "blobs/" + strings.Replace(digest, ":", "/", 1) }
	manifest := describe(manifestType, im.manifest)
	manifest.Annotations = map[string]string{"io.containerd.image.name": name}
	var layers []string
	for _, digest := range im.layers {
		layers = append(layers, path(digest))
	}
	docker := []any{map[string]any{"Config": path(im.config), "RepoTags": []string{name}, "Layers": layers}}
	files := []File{
		{Name: "oci-layout", Mode: 0o644, Data: []byte(`{"imageLayoutVersion":"1.0.0"}`)},
		{Name: "index.json", Mode: 0o644, Data: marshal(map[string]any{"schemaVersion": 2, "manifests": []any{manifest}})},
		{Name: "manifest.json", Mode: 0o644, Data: marshal(docker)},
		{Name: path(manifest.Digest), Mode: 0o644, Data: im.manifest},
	}
	for _, digest := range slices.Sorted(maps.Keys(im.blobs)) {
		files = append(files, File{Name: path(digest), Mode: 0o644, Data: im.blobs[digest]})
	}
	return pack(files)
}

type descriptor struct {
	MediaType   string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int               `json:"size"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

func describe(mediaType string, blob []byte) descriptor {
	return descriptor{MediaType: mediaType, Digest: fmt.Sprintf("sha256:%x", sha256.Sum256(blob)), Size: len(blob)}
}

func marshal(v any) []byte {
	b, _ := json.Marshal(v) // texts and numbers cannot fail
	return b
}

func compress(b []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(b) // writing to memory cannot fail
	w.Close()
	return out.Bytes()
}

func pack(files []File) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range files {
		h := &tar.Header{Name: f.Name, Mode: f.Mode, Uid: f.Owner, Gid: f.Owner, Size: int64(len(f.Data))}
		if f.Link != "" {
			h.Typeflag, h.Linkname = tar.TypeSymlink, f.Link
		}
		_ = w.WriteHeader(h) // writing to memory cannot fail
		_, _ = w.Write(f.Data)
	}
	w.Close()
	return out.Bytes()
}
