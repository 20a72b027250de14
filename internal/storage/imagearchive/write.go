package imagearchive

import (
	"archive/tar"
	"io"
	"path"
	"slices"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// Size returns the bytes of some blobs.
func (a *Archive) Size(blobs []digest.Digest) (n int64) {
	for _, d := range distinct(blobs) {
		n += a.sizes[d]
	}
	return n
}

func distinct(blobs []digest.Digest) []digest.Digest {
	return slices.Compact(slices.Sorted(slices.Values(blobs)))
}

// Write writes an OCI layout with some names and blobs as a tar archive. It leaves out the blobs that it lacks.
func (a *Archive) Write(w io.Writer, names []Named, blobs []digest.Digest) error {
	out := tar.NewWriter(w)
	for _, d := range distinct(blobs) {
		if !a.Has(d) {
			continue
		}
		if err := a.writeFile(out, path.Join(oci.ImageBlobsDir, d.Algorithm().String(), d.Encoded()), d); err != nil {
			return err
		}
	}
	index := oci.Index{MediaType: oci.MediaTypeImageIndex}
	index.SchemaVersion = 2
	for _, n := range names {
		n.Root.Annotations = map[string]string{nameAnnotation: n.Ref.Full()}
		index.Manifests = append(index.Manifests, n.Root)
	}
	// The index comes last, so that an archive that is cut off names nothing.
	if err := a.writeFile(out, oci.ImageIndexFile, a.add(index.MediaType, index).Digest); err != nil {
		return err
	}
	return out.Close()
}

func (a *Archive) writeFile(w *tar.Writer, name string, d digest.Digest) error {
	r, err := a.Open(d)
	if err != nil {
		return err
	}
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o444, Size: a.sizes[d]}); err != nil {
		return err
	}
	_, err = io.Copy(w, r)
	return err
}
