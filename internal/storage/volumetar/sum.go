package volumetar

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// blockSize is the unit in which the checksum skips zeros.
const blockSize = 4096

var zeros [blockSize]byte

func isZero(block []byte) bool { return bytes.Equal(block, zeros[:len(block)]) }

// Sum returns a checksum of all that an archive keeps of a directory, against accidental differences. It leaves out
// what depends on the file system: times, and which zeros are holes. Nodes of all versions compare it.
func Sum(ctx context.Context, dir string) ([]byte, error) {
	return sumFiles(ctx, dir, untar.PortableXattr, func(fileSum) error { return nil })
}

// fileSum has the checksums of one file.
type fileSum struct {
	name                   string
	size                   int64
	content, inode, xattrs uint32
}

// sumFiles returns the checksum of a directory, and reports those of its files.
func sumFiles(ctx context.Context, dir string, keepXattr func(string) bool, each func(fileSum) error) ([]byte, error) {
	sum := sha256.New()
	buf := make([]byte, 32*blockSize)
	err := walk(ctx, dir, keepXattr, func(h *tar.Header, f *os.File) error {
		inode := fmt.Appendf(nil, "%c %q %o %d:%d %d %d,%d",
			h.Typeflag, h.Linkname, h.Mode, h.Uid, h.Gid, h.Size, h.Devmajor, h.Devminor)
		xattrs := fmt.Appendf(nil, "%q", h.PAXRecords)
		fmt.Fprintf(sum, "%q %s %s\n", h.Name, inode, xattrs)
		content := crc32.NewIEEE()
		if err := sumBlocks(ctx, io.MultiWriter(sum, content), f, h.Size, buf); err != nil {
			return err
		}
		return each(fileSum{h.Name, h.Size, content.Sum32(), crc32.ChecksumIEEE(inode), crc32.ChecksumIEEE(xattrs)})
	})
	return sum.Sum(nil), err
}

// sumBlocks writes the end and the CRC of each block that is not zero.
func sumBlocks(ctx context.Context, sum io.Writer, f *os.File, size int64, buf []byte) error {
	data, err := extents(f, size)
	if err != nil {
		return err
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	var record [12]byte
	at := int64(0)
	for _, e := range data {
		for at = max(at, e.Offset&^(blockSize-1)); at < e.End(); {
			wholeBlocks := (min(e.End()-at, int64(len(buf))) + blockSize - 1) &^ (blockSize - 1)
			n, err := f.ReadAt(buf[:wholeBlocks], at)
			if n > 0 && err == io.EOF {
				err = nil
			}
			if err := cmp.Or(ctx.Err(), err); err != nil {
				return err
			}
			for block := range slices.Chunk(buf[:n], blockSize) {
				at += int64(len(block))
				if !isZero(block) {
					binary.BigEndian.PutUint64(record[:], uint64(at))
					binary.BigEndian.PutUint32(record[8:], crc32.Checksum(block, table))
					sum.Write(record[:])
				}
			}
		}
	}
	return nil
}
