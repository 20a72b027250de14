package cptar

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/moby/go-archive/compression"
)

// maxWindow bounds the memory that an archive in zstd can demand. zstd(1) has the same default.
const maxWindow = 128 << 20

// Decompress returns the content of an archive that may be compressed. It may start a program.
func Decompress(r io.Reader) (io.ReadCloser, error) {
	buffered := bufio.NewReader(r)
	magic, err := buffered.Peek(10)
	if err != nil && err != io.EOF {
		return nil, err
	}
	if compression.Detect(magic) != compression.Zstd {
		return compression.DecompressStream(buffered)
	}
	decoder, err := zstd.NewReader(buffered, zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	return zstdReader{decoder.IOReadCloser()}, nil
}

// zstdReader states the limit in its error.
type zstdReader struct{ io.ReadCloser }

func (r zstdReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		err = fmt.Errorf("the archive needs a zstd window above %d MiB: decompress it first", maxWindow>>20)
	}
	return n, err
}
