package imagebuild

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
)

// blobDir is a folder whose files are named by their digests.
type blobDir string

func (dir blobDir) path(d oci.Descriptor) string {
	return filepath.Join(string(dir), d.Digest.Encoded())
}

func (dir blobDir) put(mediaType string, content io.Reader) (oci.Descriptor, error) {
	f, err := os.CreateTemp(string(dir), "new")
	if err != nil {
		return oci.Descriptor{}, err
	}
	sum := digest.SHA256.Digester()
	size, err := io.Copy(io.MultiWriter(f, sum.Hash()), content)
	d := oci.Descriptor{MediaType: mediaType, Digest: sum.Digest(), Size: size}
	if err := cmp.Or(err, f.Close()); err != nil {
		return d, err
	}
	return d, os.Rename(f.Name(), dir.path(d))
}

func (dir blobDir) encode(mediaType string, document any) (oci.Descriptor, error) {
	text, err := json.Marshal(document)
	if err != nil {
		return oci.Descriptor{}, err
	}
	return dir.put(mediaType, bytes.NewReader(text))
}

func (dir blobDir) decode(d oci.Descriptor, document any) error {
	f, err := os.Open(dir.path(d))
	if err != nil {
		return err
	}
	defer f.Close()
	return json.NewDecoder(f).Decode(document)
}

// readSaved stores the output of `docker save` or `podman save` for one image, and returns a manifest for it.
//
// It follows manifest.json, which every engine writes. An engine's index may have attestations, with which each build
// of the same source would get another digest.
func (dir blobDir) readSaved(saved io.Reader) (m oci.Manifest, err error) {
	archive, err := imagearchive.Read(saved, dir)
	if err != nil {
		return m, err
	}
	images, err := archive.DockerImages()
	if len(images) != 1 {
		return m, cmp.Or(err, errors.New("expected a manifest.json with one image"))
	}
	return images[0].Manifest, nil
}

// Put implements imagearchive.Store.
func (dir blobDir) Put(content io.Reader) (oci.Descriptor, error) { return dir.put("", content) }

// Open implements imagearchive.Store for documents, which are small.
func (dir blobDir) Open(d digest.Digest) (io.Reader, error) {
	text, err := os.ReadFile(dir.path(oci.Descriptor{Digest: d}))
	return bytes.NewReader(text), err
}
