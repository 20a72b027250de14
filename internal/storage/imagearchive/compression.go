package imagearchive

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/moby/go-archive/compression"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/ulikunitz/xz"
	"github.com/ulikunitz/xz/lzma"
)

const (
	// maxWindow bounds the memory for decompressing. It is enough for `zstd --long` and `xz -9`.
	maxWindow  = 128 << 20
	headSize   = 64 // enough to tell the compression and its window
	bufferSize = 256 << 10
)

var errWindow = fmt.Errorf("its compression needs a window above %d MiB: decompress it first", maxWindow>>20)

// decompress needs no other programs, unlike compression.DecompressStream.
func decompress(r io.Reader) (io.ReadCloser, error) {
	buffered := bufio.NewReaderSize(r, bufferSize)
	head, err := buffered.Peek(headSize)
	if err == io.EOF {
		return nil, errNoArchive
	}
	if err != nil {
		return nil, unreadable(err)
	}
	var plain io.Reader = buffered
	switch compression.Detect(head) {
	case compression.Gzip:
		plain, err = gzip.NewReader(buffered)
	case compression.Bzip2:
		plain = bzip2.NewReader(buffered)
	case compression.Xz:
		if xzWindow(head) > maxWindow {
			return nil, unreadable(errWindow)
		}
		plain, err = xz.NewReader(buffered)
	case compression.Zstd:
		decoder, err := zstd.NewReader(buffered, zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return zstdReader{decoder.IOReadCloser()}, nil
	}
	if err != nil {
		return nil, errNoArchive
	}
	return io.NopCloser(plain), nil
}

// xzWindow returns the dictionary size of the first block, or 0. xz(1) uses the same for all blocks.
func xzWindow(head []byte) int64 {
	const flagsAt, hasPackedSize, hasPlainSize, lzma2 = 13, 0x40, 0x80, 0x21
	rest := head[flagsAt+1:]
	for _, field := range []byte{hasPackedSize, hasPlainSize} {
		if _, n := binary.Uvarint(rest); n > 0 && head[flagsAt]&field != 0 {
			rest = rest[n:]
		}
	}
	if rest[0] != lzma2 {
		return 0
	}
	size, _ := lzma.DecodeDictCap(rest[2]) // the reader refuses a bad one
	return size
}

// zstdReader states the limit in its error.
type zstdReader struct{ io.ReadCloser }

func (r zstdReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return n, errWindow
	}
	return n, err
}

// magic keeps the first four bytes that are written to it.
type magic []byte

func (m *magic) Write(p []byte) (int, error) {
	*m = append(*m, p[:min(len(p), 4-len(*m))]...)
	return len(p), nil
}

// layerType returns the media type of a layer with this beginning. The digests of images depend on it.
func (m magic) layerType() string {
	switch {
	case bytes.HasPrefix(m, []byte("\x1f\x8b")):
		return oci.MediaTypeImageLayerGzip
	case string(m) == "\x28\xb5\x2f\xfd":
		return oci.MediaTypeImageLayerZstd
	}
	return oci.MediaTypeImageLayer
}
