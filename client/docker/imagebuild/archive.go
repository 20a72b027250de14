package imagebuild

import (
	"archive/tar"
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/model"
)

var schema = specs.Versioned{SchemaVersion: 2}

// Archive collects images in a temporary folder. It writes their manifests and indexes itself, so their digests are
// known without asking the cluster, where another load may have moved the tag.
type Archive struct {
	dir       blobDir
	manifests map[string][]oci.Descriptor // by full name, one for each platform
	files     map[string]oci.Descriptor   // by path in the archive
}

// NewArchive returns an empty archive. The caller must remove it.
func NewArchive() (*Archive, error) {
	dir, err := os.MkdirTemp("", "swarmnet-build-")
	if err != nil {
		return nil, err
	}
	return &Archive{blobDir(dir), map[string][]oci.Descriptor{}, map[string]oci.Descriptor{}}, nil
}

// Remove deletes the archive's files.
func (a *Archive) Remove() { _ = os.RemoveAll(string(a.dir)) }

// add reads the saved image for one platform.
func (a *Archive) add(name model.ImageRef, platform string, saved io.Reader) error {
	var has oci.Platform
	m, err := a.dir.readSaved(saved)
	if err == nil {
		err = a.dir.decode(m.Config, &has)
	}
	if err != nil {
		return fmt.Errorf("cannot read the saved image: %w", err)
	}
	if has.OS != "linux" || !IsNative(platform, has.Architecture) {
		return fmt.Errorf("the result is for %s/%s: use a builder and a base image that support the platform, "+
			"or set build.platforms", has.OS, has.Architecture)
	}
	d, err := a.dir.encode(m.MediaType, m)
	if err != nil {
		return err
	}
	d.Platform = &has
	a.manifests[name.Full()] = append(a.manifests[name.Full()], d)
	a.include(d, m.Config)
	a.include(m.Layers...)
	return nil
}

// WithoutVariant returns a platform as a service's placement has it.
func WithoutVariant(platform string) string {
	if strings.Count(platform, "/") > 1 {
		return path.Dir(platform)
	}
	return platform
}

// IsNative reports whether a platform is Linux on an architecture, under any of its names.
func IsNative(platform, architecture string) bool {
	n := model.Node{Description: model.NodeDescription{OS: "linux", Arch: architecture}}
	return model.Placement{Platforms: []string{WithoutVariant(platform)}}.HasPlatformOf(n)
}

func (a *Archive) include(blobs ...oci.Descriptor) {
	for _, d := range blobs {
		a.files[path.Join(oci.ImageBlobsDir, d.Digest.Algorithm().String(), d.Digest.Encoded())] = d
	}
}

// Finish writes a tar file in the format of OCI. It returns its path, and the digests of the images by their full
// names. It can be called once.
func (a *Archive) Finish() (file string, digests map[string]string, err error) {
	digests = map[string]string{}
	var roots []oci.Descriptor
	for _, name := range slices.Sorted(maps.Keys(a.manifests)) {
		root, err := a.root(a.manifests[name])
		if err != nil {
			return "", nil, err
		}
		a.include(root)
		root.Annotations = map[string]string{oci.AnnotationRefName: name}
		roots = append(roots, root)
		digests[name] = root.Digest.String()
	}
	a.files[oci.ImageIndexFile], err = a.index(roots)
	if err == nil {
		a.files[oci.ImageLayoutFile], err = a.dir.encode("", oci.ImageLayout{Version: oci.ImageLayoutVersion})
	}
	if err != nil {
		return "", nil, err
	}
	file = filepath.Join(string(a.dir), "images.tar")
	return file, digests, a.write(file)
}

// root returns the only manifest of an image, or an index whose digest does not depend on the order of the builds.
func (a *Archive) root(manifests []oci.Descriptor) (oci.Descriptor, error) {
	if len(manifests) == 1 {
		return manifests[0], nil
	}
	slices.SortFunc(manifests, func(x, y oci.Descriptor) int { return cmp.Compare(x.Digest, y.Digest) })
	return a.index(manifests)
}

func (a *Archive) index(entries []oci.Descriptor) (oci.Descriptor, error) {
	index := oci.Index{Versioned: schema, MediaType: oci.MediaTypeImageIndex, Manifests: entries}
	return a.dir.encode(index.MediaType, index)
}

func (a *Archive) write(file string) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer f.Close()
	w := tar.NewWriter(f)
	for _, name := range slices.Sorted(maps.Keys(a.files)) {
		if err := a.move(name, w); err != nil {
			return err
		}
	}
	return cmp.Or(w.Close(), f.Close())
}

// move deletes a file once it is in the tar file, so that the disk need not hold all images twice.
func (a *Archive) move(name string, to *tar.Writer) error {
	d := a.files[name]
	if err := to.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: d.Size}); err != nil {
		return err
	}
	f, err := os.Open(a.dir.path(d))
	if err != nil {
		return err
	}
	_, err = io.Copy(to, f)
	return cmp.Or(err, f.Close(), os.Remove(f.Name()))
}
