package imagearchive

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/ulikunitz/xz"

	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

// memory is a Store for small blobs.
type memory map[digest.Digest][]byte

func (m memory) Put(r io.Reader) (oci.Descriptor, error) {
	blob, err := io.ReadAll(io.LimitReader(r, 2*MaxDocument))
	if len(blob) == 2*MaxDocument {
		return oci.Descriptor{}, errors.New("full")
	}
	d := oci.Descriptor{Digest: digest.FromBytes(blob), Size: int64(len(blob))}
	m[d.Digest] = blob
	return d, err
}

func (m memory) Open(d digest.Digest) (io.Reader, error) { return bytes.NewReader(m[d]), nil }

func imagesOf(archive []byte, filter ...oci.Platform) ([]Image, error) {
	a, err := Read(bytes.NewReader(archive), memory{})
	if err != nil {
		return nil, err
	}
	return a.Images(filter)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func packed(format string, plain []byte) []byte {
	var out bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&out)
	switch format {
	case "zstd":
		w = must(zstd.NewWriter(&out))
	case "xz":
		w = must(xz.NewWriter(&out))
	}
	w.Write(plain)
	w.Close()
	return out.Bytes()
}

// olderFormat returns an archive as Docker 20 writes it, with links for a repeated layer.
func olderFormat() []byte {
	var links bytes.Buffer
	w := tar.NewWriter(&links)
	w.WriteHeader(&tar.Header{Name: "a/layer.tar", Typeflag: tar.TypeSymlink, Linkname: "../hard"})
	w.WriteHeader(&tar.Header{Name: "hard", Typeflag: tar.TypeLink, Linkname: "./b/layer.tar"})
	return append(links.Bytes(), imagetest.Files{
		"./b/layer.tar": []byte("\x28\xb5\x2f\xfd"),
		"c.json":        []byte(`{"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": ["a"]}}`),
		"manifest.json": []byte(`[{"Config": "c.json", "RepoTags": ["shop:1"], "Layers": ["a/layer.tar"]}]`),
	}.Tar()...)
}

func TestOlderFormatKeepsItsDigestInEveryForm(t *testing.T) {
	spools := t.TempDir()
	file := filepath.Join(t.TempDir(), "archive")
	t.Setenv("TMPDIR", spools)
	const manifest = `{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json",` +
		`"config":{"mediaType":"application/vnd.oci.image.config.v1+json","digest":"%s","size":71},` +
		`"layers":[{"mediaType":"application/vnd.oci.image.layer.v1.tar+zstd","digest":"%s","size":4}]}`
	plain := olderFormat()
	for form, archive := range map[string][]byte{
		"plain": plain, "gzip": packed("gzip", plain), "zstd": packed("zstd", plain), "xz": packed("xz", plain),
		"padded gzip": append(packed("gzip", plain), make([]byte, 512)...),
	} {
		os.WriteFile(file, archive, 0o600)
		f := must(os.Open(file))
		defer f.Close()
		for i, r := range []io.Reader{f, bytes.NewReader(archive)} {
			a := must(Open(t.Context(), r, func(int64) {}))
			defer a.Close()
			v, _ := must(a.Images(nil))[0].For("amd64")
			layer := digest.FromBytes(must(io.ReadAll(must(a.Open(v.Layers[0].Digest)))))
			if want := digest.FromString(fmt.Sprintf(manifest, v.Path[1].Digest, layer)); v.Path[0].Digest != want {
				t.Errorf("%s: got %s, want %s", form, v.Path[0].Digest, want)
			}
			if inPlace := form == "plain" && i == 0; inPlace != (a.spool == nil) {
				t.Errorf("%s: the temporary file is %v", form, a.spool)
			}
		}
	}
	if left := must(os.ReadDir(spools)); len(left) > 0 {
		t.Errorf("a killed process would leave %v", left)
	}
}

func TestBadArchivesAreExplained(t *testing.T) {
	f := imagetest.Files{}
	image := f.Image("amd64")
	wide := f.Index(slices.Repeat([]oci.Descriptor{image}, maxManifests+1)...)
	deep := f.Index(f.Index(f.Index(f.Index(f.Index(image)))))
	badSum := packed("gzip", olderFormat())
	badSum[len(badSum)-5]++
	largeXZ := packed("xz", olderFormat())
	largeXZ[16] = 31 // the dictionary in the first block's header, which ends with a checksum
	binary.LittleEndian.PutUint32(largeXZ[20:], crc32.ChecksumIEEE(largeXZ[12:20]))
	for want, archive := range map[string][]byte{
		"not an archive":         nil,
		"make one with":          imagetest.Files{"etc/passwd": nil}.Tar(),
		"unexpected EOF":         olderFormat()[:1538],
		"invalid checksum":       badSum,
		"window above 128 MiB":   largeXZ,
		"decompress it first":    append([]byte("\x28\xb5\x2f\xfd\x00\xa0"), make([]byte, 100)...),
		"has a name":             f.Named("latest", image).Tar(),
		"missing in the archive": f.Named("a:1", imagetest.Absent("amd64")).Tar(),
		"more than 1024 entries": f.Named("a:1", wide).Tar(),
		"not an image":           f.Named("a:1", deep).Tar(),
		"more than 4194304":      imagetest.Files{"index.json": make([]byte, MaxDocument+1)}.Tar(),
		"more than 1024 bytes":   imagetest.Files{strings.Repeat("a", maxName+1): nil}.Tar(),
	} {
		if _, err := imagesOf(archive); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	for _, n := range []int{0, 1538, len(olderFormat())} {
		r := io.MultiReader(bytes.NewReader(olderFormat()[:n]), iotest.ErrReader(io.ErrClosedPipe))
		if _, err := Read(r, memory{}); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("a reader fails after %d bytes: %v", n, err)
		}
	}
}

// checkUpload checks that a node finds the same variants in what a client writes for an archive.
func checkUpload(t *testing.T, archive []byte) {
	a, err := Read(bytes.NewReader(archive), memory{})
	if err != nil {
		return
	}
	images, _ := a.Images(nil)
	for _, im := range images {
		for _, arch := range []string{"amd64", "arm64"} {
			want, fits := im.For(arch)
			if !fits {
				continue
			}
			var blobs []digest.Digest
			for _, d := range slices.Concat(want.Path, want.Layers) {
				blobs = append(blobs, d.Digest)
			}
			var sent bytes.Buffer
			must(0, a.Write(&sent, []Named{im.Named}, blobs))
			received := must(Read(&sent, memory{}))
			n := must(received.Names())[0]
			got := must(Walk(n.Root, arch, received.Decode))
			if n.Ref != im.Ref || n.Root.Digest != im.Root.Digest || got.manifest().Digest != want.manifest().Digest {
				t.Errorf("sent %v, and received %v", im.Named, n)
			}
		}
	}
}

func FuzzArchive(f *testing.F) {
	f.Add(olderFormat())
	for _, format := range []string{"gzip", "zstd", "xz"} {
		f.Add(packed(format, olderFormat()))
	}
	f.Fuzz(checkUpload)
}

// FuzzDocuments changes documents behind the checksums, which FuzzArchive rarely passes.
func FuzzDocuments(f *testing.F) {
	files := imagetest.Files{}
	arm := files.Image("arm/v7")
	files.Index(files.Image("386"), imagetest.Absent("amd64"), arm)
	for _, blob := range files {
		f.Add(blob, "linux/arm/v7")
	}
	f.Fuzz(func(t *testing.T, root []byte, platform string) {
		archive := files.Named("a:1", arm, oci.Descriptor{Digest: digest.FromBytes(root)})
		archive["root"] = root
		checkUpload(t, archive.Tar())
		if p, err := ParsePlatform(platform); err == nil && !selects([]oci.Platform{p}, p) {
			t.Errorf("%q does not select itself", platform)
		}
	})
}
