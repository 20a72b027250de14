package imagebuild

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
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
	files, err := dir.extract(saved)
	if err != nil {
		return m, err
	}
	var entries []struct {
		Config string
		Layers []string
	}
	list, found := files["manifest.json"]
	if !found || dir.decode(list, &entries) != nil || len(entries) != 1 {
		return m, errors.New("expected a manifest.json with one image")
	}
	var parts []oci.Descriptor
	for _, name := range append([]string{entries[0].Config}, entries[0].Layers...) {
		d, found := files[path.Clean(name)]
		if !found {
			return m, fmt.Errorf("it lacks the file %q", name)
		}
		parts = append(parts, d)
	}
	m = oci.Manifest{Versioned: schema, MediaType: oci.MediaTypeImageManifest, Config: parts[0], Layers: parts[1:]}
	m.Config.MediaType = oci.MediaTypeImageConfig
	return m, nil
}

// extract stores the files of a tar archive as layers, and returns them by name.
func (dir blobDir) extract(archive io.Reader) (map[string]oci.Descriptor, error) {
	files := map[string]oci.Descriptor{}
	links := map[string]string{} // Docker saves a repeated layer as a link
	for r := tar.NewReader(archive); ; {
		h, err := r.Next()
		if err == io.EOF {
			break
		}
		switch {
		case err != nil:
		case h.Typeflag == tar.TypeSymlink:
			links[path.Clean(h.Name)] = path.Join(path.Dir(h.Name), h.Linkname)
		case h.Typeflag == tar.TypeReg:
			content := bufio.NewReader(r)
			files[path.Clean(h.Name)], err = dir.put(layerType(content), content)
		}
		if err != nil {
			return nil, err
		}
	}
	for name, target := range links {
		if d, found := files[target]; found {
			files[name] = d
		}
	}
	return files, nil
}

func layerType(content *bufio.Reader) string {
	switch magic, _ := content.Peek(4); {
	case bytes.HasPrefix(magic, []byte("\x1f\x8b")):
		return oci.MediaTypeImageLayerGzip
	case string(magic) == "\x28\xb5\x2f\xfd":
		return oci.MediaTypeImageLayerZstd
	}
	return oci.MediaTypeImageLayer
}
