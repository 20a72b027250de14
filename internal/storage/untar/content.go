package untar

import (
	"bytes"
	"io"
)

// holeSize is the size of the smallest hole that is made of stored zeros.
const holeSize = 4096

var zeros [holeSize]byte

func isZero(block []byte) bool { return bytes.Equal(block, zeros[:len(block)]) }

// File receives the content of an entry.
type File interface {
	io.WriterAt
	Truncate(size int64) error
}

// Fill writes the content of the latest entry into an empty file. Zeros become holes only in a file that had some,
// because databases reserve space with them.
func (r *Reader) Fill(f File, e Entry) error {
	step := int64(len(r.buf))
	if e.sparse {
		step = holeSize
		if err := f.Truncate(e.Size); err != nil {
			return err
		}
	}
	for _, extent := range e.data {
		for at := extent.Offset; at < extent.End(); {
			part := r.buf[:min(step-at%step, extent.End()-at)]
			if _, err := io.ReadFull(&r.body, part); err != nil {
				return truncated(err)
			}
			if isHole := e.sparse && isZero(part); !isHole {
				if _, err := f.WriteAt(part, at); err != nil {
					return err
				}
			}
			at += int64(len(part))
		}
	}
	return nil
}
