// Package untar has the parts of extracting a tar archive that volumes and cp share. Its memory is bounded, and its
// work depends on the bytes in the archive, not on the sizes that headers claim.
package untar

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// The layout of a header block, from GNU tar's manual, "Basic Tar Format".
const (
	blockSize  = 512
	numberSize = 12
	sizeAt     = 124
	typeAt     = 156
)

// ErrTruncated reports an archive that ends too early.
var ErrTruncated = errors.New("the archive is incomplete")

// Entry is a file in an archive. A sparse file has the type tar.TypeReg.
type Entry struct {
	*tar.Header
	sparse bool
	data   []Extent
}

// Reader reads an archive. It leaves only the headers to archive/tar, which would return every hole as zeros
// (go.dev/issue/22735).
type Reader struct {
	in      io.Reader
	body    io.LimitedReader // the rest of the current entry
	padding int64            // follows body
	headers bytes.Buffer
	buf     []byte
}

// NewReader returns a reader of an uncompressed archive, which fails once ctx has ended.
func NewReader(ctx context.Context, r io.Reader) *Reader {
	return &Reader{in: cancellable{ctx, r}, buf: make([]byte, 256<<10)}
}

type cancellable struct {
	ctx context.Context
	in  io.Reader
}

func (c cancellable) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.in.Read(p)
}

// Next returns the next file, or io.EOF. Like archive/tar, it accepts an archive without an end marker, and returns
// tar.ErrHeader for a damaged one.
func (r *Reader) Next() (Entry, error) {
	if _, err := io.CopyN(io.Discard, &r.body, r.body.N); err != nil {
		return Entry{}, truncated(err)
	}
	if _, err := io.CopyN(io.Discard, r.in, r.padding); err != nil {
		return Entry{}, err
	}
	block, err := r.readHeaders()
	if err != nil {
		return Entry{}, err
	}
	// archive/tar gets an empty map in place of one that follows the header, because it refuses large maps.
	var emptyMap [blockSize]byte
	if block[typeAt] != tar.TypeGNUSparse {
		copy(emptyMap[:], "0\n")
	}
	h, err := tar.NewReader(io.MultiReader(bytes.NewReader(r.headers.Bytes()), bytes.NewReader(emptyMap[:]))).Next()
	if err != nil {
		return Entry{}, tar.ErrHeader
	}
	if err := cmp.Or(CheckPath(h.Name), CheckPath(h.Linkname)); err != nil {
		return Entry{}, err
	}
	stored, err := storedSize(h, block)
	if err != nil {
		return Entry{}, err
	}
	r.body = io.LimitedReader{R: r.in, N: stored}
	r.padding = paddingOf(stored)
	return r.locateData(h, block)
}

// readHeaders fills r.headers with all headers of the next file, and returns the last one.
func (r *Reader) readHeaders() ([]byte, error) {
	r.headers.Reset()
	block := make([]byte, blockSize)
	for {
		_, err := io.ReadFull(r.in, block)
		if err == io.EOF && r.headers.Len() == 0 {
			return nil, io.EOF
		}
		if err != nil {
			return nil, truncated(err)
		}
		if isZero(block) {
			return nil, r.readEnd(block)
		}
		r.headers.Write(block)
		switch block[typeAt] {
		case tar.TypeXHeader, tar.TypeXGlobalHeader, tar.TypeGNULongName, tar.TypeGNULongLink:
			if err := r.readExtension(block); err != nil {
				return nil, err
			}
		default:
			return block, nil
		}
	}
}

// readExtension adds the content of an extended header to r.headers. It checks and drops a global one.
func (r *Reader) readExtension(block []byte) error {
	size, err := parseNumber(block[sizeAt:])
	if err != nil {
		return err
	}
	if size > MaxHeader-int64(r.headers.Len()) {
		return fmt.Errorf("the header of a file in the archive is too large: at most %d MiB is possible", MaxHeader>>20)
	}
	if _, err := io.CopyN(&r.headers, r.in, size+paddingOf(size)); err != nil {
		return truncated(err)
	}
	if block[typeAt] == tar.TypeXGlobalHeader {
		_, err = tar.NewReader(&r.headers).Next()
		r.headers.Reset()
	}
	return err
}

// readEnd reads the second block of the end marker, and returns io.EOF.
func (r *Reader) readEnd(block []byte) error {
	if _, err := io.ReadFull(r.in, block); err != nil {
		return err
	}
	if !isZero(block) || r.headers.Len() > 0 {
		return tar.ErrHeader
	}
	return io.EOF
}

// storedSize returns the number of bytes that follow a header. For a sparse file, that is not h.Size.
func storedSize(h *tar.Header, block []byte) (int64, error) {
	switch h.Typeflag {
	case tar.TypeLink, tar.TypeSymlink, tar.TypeChar, tar.TypeBlock, tar.TypeDir, tar.TypeFifo:
		return 0, nil
	}
	if size := h.PAXRecords["size"]; size != "" {
		return parseDecimal(size)
	}
	return parseNumber(block[sizeAt:])
}

// parseNumber reads the size or offset at the start of field: in octal, or in binary after the byte 0x80.
func parseNumber(field []byte) (int64, error) {
	digits, _, _ := strings.Cut(strings.Trim(string(field[:numberSize]), " \x00"), "\x00")
	base := 8
	if field[0] == 0x80 {
		digits = fmt.Sprintf("%x", field[1:numberSize])
		base = 16
	}
	n, err := strconv.ParseInt("0"+digits, base, 64)
	if err != nil {
		return 0, tar.ErrHeader
	}
	return n, nil
}

func parseDecimal(digits string) (int64, error) {
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || n < 0 {
		return 0, tar.ErrHeader
	}
	return n, nil
}

func paddingOf(size int64) int64 { return -size & (blockSize - 1) }

// truncated translates the error of a read that must not meet the end of the input.
func truncated(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrTruncated
	}
	return err
}
