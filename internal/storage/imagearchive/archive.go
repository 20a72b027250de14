// Package imagearchive reads and writes the archives of `docker save` and `podman save`, and chooses the variant of an
// image for an architecture. Clients and nodes share it, so that both compute the same digest for an archive.
package imagearchive

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	_ "crypto/sha256" // for package digest
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

const (
	// MaxDocument bounds the size of an index, a manifest or a configuration.
	MaxDocument = 4 << 20
	// maxEntries and maxName bound the memory for the list of an archive's files.
	maxEntries = 100_000
	maxName    = 1024
)

var errNoArchive = errors.New("this is not an archive of images: make one with `docker save` or `podman save`")

// Store keeps the files of an archive by their digests.
type Store interface {
	// Put reads a blob to its end, and returns its SHA-256 digest and its size.
	Put(io.Reader) (oci.Descriptor, error)
	Open(digest.Digest) (io.Reader, error)
}

// Archive is an archive whose files are in a Store.
type Archive struct {
	store Store
	files map[string]oci.Descriptor // by path; the media type is that of a layer
	sizes map[digest.Digest]int64   // of the files and of made
	made  map[digest.Digest][]byte  // the manifests and indexes that this package has added
}

// Read puts the files of a tar archive into a store. It may be compressed with gzip, zstd, xz or bzip2.
func Read(r io.Reader, store Store) (*Archive, error) {
	plain, err := untar.Decompress(r)
	if err != nil {
		return nil, unreadable(err)
	}
	defer plain.Close()
	a, err := readTar(plain, store)
	if err != nil {
		return nil, err
	}
	// The rest has the checksum of the compression, and a program that writes into a pipe fails unless it is read.
	_, err = io.Copy(io.Discard, plain)
	padded := errors.Is(err, gzip.ErrHeader) || errors.Is(err, io.ErrUnexpectedEOF)
	if err != nil && !padded {
		return nil, unreadable(err)
	}
	return a, nil
}

func unreadable(err error) error { return fmt.Errorf("cannot read the archive: %w", err) }

// readTar does not read ahead: when it calls Put, r is at the beginning of that file.
func readTar(r io.Reader, store Store) (*Archive, error) {
	a := &Archive{
		store: store, files: map[string]oci.Descriptor{},
		sizes: map[digest.Digest]int64{}, made: map[digest.Digest][]byte{},
	}
	links := map[string]string{}
	entries := tar.NewReader(r)
	for i := range maxEntries + 1 {
		h, err := entries.Next()
		malformed := errors.Is(err, tar.ErrHeader) || errors.Is(err, io.ErrUnexpectedEOF)
		switch {
		case err == io.EOF:
			a.resolve(links)
			return a, nil
		case malformed && i == 0:
			return nil, errNoArchive
		case malformed:
			return nil, fmt.Errorf("the archive is damaged: %w", err)
		case err != nil:
			return nil, unreadable(err)
		case max(len(h.Name), len(h.Linkname)) > maxName:
			return nil, fmt.Errorf("the path %.40q of the archive has more than %d bytes", h.Name, maxName)
		}
		switch name := path.Clean(h.Name); h.Typeflag {
		case tar.TypeSymlink: // Docker saves a repeated layer as a link
			links[name] = path.Join(path.Dir(name), h.Linkname)
		case tar.TypeLink:
			links[name] = path.Clean(h.Linkname)
		case tar.TypeReg, tar.TypeGNUSparse:
			if err := a.put(name, entries); err != nil {
				return nil, fmt.Errorf("cannot load %q of the archive: %w", h.Name, err)
			}
		}
	}
	return nil, fmt.Errorf("the archive has more than %d files: save fewer images at once", maxEntries)
}

func (a *Archive) put(name string, r io.Reader) error {
	var first magic
	d, err := a.store.Put(io.TeeReader(r, &first))
	if err != nil {
		return err
	}
	d.MediaType = first.layerType()
	a.files[name] = d
	a.sizes[d.Digest] = d.Size
	return nil
}

// resolve adds links as files. A symbolic link may lead to a hard link.
func (a *Archive) resolve(links map[string]string) {
	for name, target := range links {
		if next, ok := links[target]; ok {
			target = next
		}
		if d, ok := a.files[target]; ok && links[target] == "" {
			a.files[name] = d
		}
	}
}

// Has reports whether the archive has a blob.
func (a *Archive) Has(d digest.Digest) bool {
	_, ok := a.sizes[d]
	return ok
}

// Open returns a blob. It may be a document that is not in the store, because the archive only implies it.
func (a *Archive) Open(d digest.Digest) (io.Reader, error) {
	if text, ok := a.made[d]; ok {
		return bytes.NewReader(text), nil
	}
	if !a.Has(d) {
		return nil, Lacks(d)
	}
	return a.store.Open(d)
}

// Lacks returns the error for a blob that an archive should have.
func Lacks(d digest.Digest) error {
	return fmt.Errorf("its part %.80q is damaged or missing in the archive: save the image again", d)
}

// Decode is the Decoder of the archive's documents.
func (a *Archive) Decode(d oci.Descriptor, into any) error {
	if a.sizes[d.Digest] > MaxDocument {
		return fmt.Errorf("its document %s has more than %d bytes", d.Digest, MaxDocument)
	}
	r, err := a.Open(d.Digest)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("its document %s is damaged: %w", d.Digest, err)
	}
	return nil
}

// add makes a document a part of the archive.
func (a *Archive) add(mediaType string, document any) oci.Descriptor {
	text, _ := json.Marshal(document) // texts and numbers cannot fail
	d := oci.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(text), Size: int64(len(text))}
	a.made[d.Digest] = text
	a.sizes[d.Digest] = d.Size
	return d
}
