package imagearchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

var errSparse = errors.New("it has holes")

// File is an archive on a client.
type File struct {
	*Archive
	spool *os.File // or nil
}

// Open reads an archive, and tells progress the number of bytes so far. An uncompressed regular file is used in place,
// so it must stay open. Anything else is unpacked into a temporary file, because the names come last in an archive.
func Open(ctx context.Context, r io.Reader, progress func(int64)) (*File, error) {
	if whole := plainFile(r); whole != nil {
		in := &counter{ctx: ctx, r: whole, progress: progress}
		a, err := readTar(in, inPlace{sections{}, whole, in})
		if err == nil {
			return &File{Archive: a}, nil
		}
		if !errors.Is(err, errSparse) {
			return nil, err
		}
	}
	spool, err := createSpool()
	if err != nil {
		return nil, spoolError(err)
	}
	_ = os.Remove(spool.Name()) // so that a killed process leaves nothing; on Windows, only Close can do it
	f := &File{spool: spool}
	f.Archive, err = Read(&counter{ctx: ctx, r: r, progress: progress}, &spooled{sections: sections{}, file: spool})
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// Close removes the temporary file.
func (f *File) Close() {
	if f.spool != nil {
		f.spool.Close()
		_ = os.Remove(f.spool.Name())
	}
}

// plainFile returns the rest of r if that is an uncompressed regular file, or nil. It does not move r.
func plainFile(r io.Reader) *io.SectionReader {
	f, ok := r.(*os.File)
	if !ok {
		return nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	at, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil
	}
	head := make([]byte, untar.HeadSize)
	if _, err := f.ReadAt(head, at); err != nil || untar.Compressed(head) {
		return nil
	}
	return io.NewSectionReader(f, at, info.Size()-at)
}

// createSpool prefers /var/tmp on Linux, because /tmp is often in memory.
func createSpool() (*os.File, error) {
	const pattern = "swarmnet-load-"
	if runtime.GOOS == "linux" && os.Getenv("TMPDIR") == "" {
		if f, err := os.CreateTemp("/var/tmp", pattern); err == nil {
			return f, nil
		}
	}
	return os.CreateTemp("", pattern)
}

func spoolError(err error) error {
	variable := "TMPDIR"
	if runtime.GOOS == "windows" {
		variable = "TMP"
	}
	return fmt.Errorf("%w: set %s to a directory with enough room, or load an uncompressed file", err, variable)
}

// counter reports the bytes that are read, until its context ends.
type counter struct {
	ctx      context.Context
	r        io.Reader
	n        int64
	progress func(int64)
}

func (c *counter) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := c.r.Read(p)
	c.n += int64(n)
	c.progress(c.n)
	return n, err
}

// sections are blobs in a file.
type sections map[digest.Digest]*io.SectionReader

func (s sections) Open(d digest.Digest) (io.Reader, error) {
	return io.NewSectionReader(s[d].Outer()), nil
}

// add reads a blob, and notes that a file has it at an offset.
func (s sections) add(r io.Reader, file io.ReaderAt, offset int64) (oci.Descriptor, error) {
	sum := digest.Canonical.Digester()
	size, err := io.Copy(sum.Hash(), r)
	s[sum.Digest()] = io.NewSectionReader(file, offset, size)
	return oci.Descriptor{Digest: sum.Digest(), Size: size}, err
}

// inPlace is a Store that leaves the blobs in the archive.
type inPlace struct {
	sections
	file io.ReaderAt
	read *counter
}

func (s inPlace) Put(r io.Reader) (oci.Descriptor, error) {
	offset := s.read.n
	d, err := s.add(r, s.file, offset)
	if err == nil && s.read.n-offset != d.Size {
		err = errSparse
	}
	return d, err
}

// spooled is a Store that appends the blobs to a file.
type spooled struct {
	sections
	file *os.File
	size int64
}

func (s *spooled) Put(r io.Reader) (oci.Descriptor, error) {
	return s.add(io.TeeReader(r, s), s.file, s.size)
}

func (s *spooled) Write(p []byte) (int, error) {
	n, err := s.file.Write(p)
	s.size += int64(n)
	if err != nil {
		return n, spoolError(err)
	}
	return n, nil
}
