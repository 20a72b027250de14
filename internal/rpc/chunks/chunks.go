// Package chunks turns gRPC streams of byte slices into readers and writers.
package chunks

import (
	"io"
	"slices"
)

// size is the most bytes in one message.
const size = 256 << 10

// Reader returns the data of the messages that recv returns, and then its error.
func Reader[M interface{ GetData() []byte }](recv func() (M, error)) io.Reader {
	return &reader{next: func() ([]byte, error) {
		m, err := recv()
		return m.GetData(), err
	}}
}

type reader struct {
	next func() ([]byte, error)
	rest []byte
	err  error
}

func (r *reader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.rest, r.err = r.next()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// Writer is a function that sends one message. Like gRPC's Send, it must not keep the data.
type Writer func(data []byte) error

func (send Writer) Write(p []byte) (n int, _ error) {
	for part := range slices.Chunk(p, size) {
		if err := send(part); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}
