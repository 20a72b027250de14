package untar

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"testing"

	"github.com/ulikunitz/xz"
)

func decompressed(archive []byte) (string, error) {
	r, err := Decompress(bytes.NewReader(archive))
	if err != nil {
		return "", err
	}
	defer r.Close()
	content, err := io.ReadAll(r)
	return string(content), err
}

// zstdOfX returns a frame of RFC 8878 with one raw block, and a window of 1<<exponent bytes.
func zstdOfX(exponent byte) []byte {
	return []byte{0x28, 0xb5, 0x2f, 0xfd, 0, (exponent - 10) << 3, 9, 0, 0, 'x'}
}

// xzOfX returns a stream with one block, and a dictionary of 1<<exponent bytes.
func xzOfX(t testing.TB, exponent byte) []byte {
	var out bytes.Buffer
	w, err := xz.NewWriter(&out)
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.Write([]byte("x"))
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	const blockHeaderAt, dictionaryAt, checksumAt = 12, 16, 20
	stream := out.Bytes()
	stream[dictionaryAt] = (exponent - 12) * 2
	binary.LittleEndian.PutUint32(stream[checksumAt:], crc32.ChecksumIEEE(stream[blockHeaderAt:checksumAt]))
	return stream
}

func TestWindowOfEveryStreamIsBounded(t *testing.T) {
	for format, ofX := range map[string]func(byte) []byte{
		"zstd": zstdOfX,
		"xz":   func(exponent byte) []byte { return xzOfX(t, exponent) },
	} {
		small, largest, tooLarge := ofX(20), ofX(27), ofX(28)
		if got, err := decompressed(slices.Concat(small, largest)); got != "xx" || err != nil {
			t.Errorf("%s within the limit: %q, %v", format, got, err)
		}
		for which, archive := range map[string][]byte{"first": tooLarge, "second": slices.Concat(small, tooLarge)} {
			if _, err := decompressed(archive); !errors.Is(err, errWindow) {
				t.Errorf("%s whose %s stream is too large: %v", format, which, err)
			}
		}
	}
}

func TestFileNameIsNoCompression(t *testing.T) {
	var plain bytes.Buffer
	w := tar.NewWriter(&plain)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "BZh91AY"}), w.Close()); err != nil {
		t.Fatal(err)
	}
	if got, err := decompressed(plain.Bytes()); got != plain.String() || err != nil {
		t.Errorf("%d of %d bytes, %v", len(got), plain.Len(), err)
	}
}

func FuzzDecompress(f *testing.F) {
	f.Add(zstdOfX(20))
	f.Add(slices.Concat(xzOfX(f, 20), make([]byte, 4), xzOfX(f, 12)))
	f.Fuzz(func(t *testing.T, archive []byte) {
		r, err := Decompress(bytes.NewReader(archive))
		if err != nil {
			return
		}
		defer r.Close()
		content, _ := io.ReadAll(io.LimitReader(r, 1<<20)) // most inputs are damaged
		if !Compressed(archive[:min(len(archive), HeadSize)]) && !bytes.HasPrefix(archive, content) {
			t.Errorf("a plain archive has become %q", content)
		}
	})
}
