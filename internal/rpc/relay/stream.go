// Package relay carries connections over gRPC streams, and connects clients to a node's API through a manager.
package relay

import (
	"cmp"
	"io"
	"net"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Stream is either end of a call with a stream of bytes in each direction.
type Stream interface {
	Send(*pb.Chunk) error
	Recv() (*pb.Chunk, error)
}

// Greet sends the first message of a stream, and returns the target in the answer.
func Greet(s Stream, target string) (string, error) {
	_ = s.Send(&pb.Chunk{Target: target}) // Recv has the reason of a failure
	first, err := s.Recv()
	return first.GetTarget(), err
}

// Copy passes messages on until either stream fails.
func Copy(send func(*pb.Chunk) error, recv func() (*pb.Chunk, error)) error {
	for {
		m, err := recv()
		if err == nil {
			err = send(m)
		}
		if err != nil {
			return err
		}
	}
}

// PartSize is the size of the messages of long transfers. With its headers, one fits a pooled buffer of gRPC.
const PartSize = 32<<10 - 64

// readerOf reads a stream until a message has no data. It tells ended why it ends.
func readerOf(s Stream, ended func(error)) io.Reader {
	return chunks.Reader(func() (*pb.Chunk, error) {
		m, err := s.Recv()
		if len(m.GetData()) == 0 {
			err = cmp.Or(err, io.EOF)
			ended(err)
		}
		return m, err
	})
}

func writerOf(s Stream) chunks.Writer {
	return func(p []byte) error { return s.Send(&pb.Chunk{Data: p}) }
}

// Splice connects a TCP connection with a stream until both directions have ended, and closes it. After a failure it
// resets the connection, so that its peer does not take the data for complete.
func Splice(conn *net.TCPConn, s Stream) error {
	defer conn.Close()
	r, w := readerOf(s, func(error) {}), writerOf(s)
	done := make(chan error, 2)
	go func() {
		_, err := io.Copy(conn, r)
		if err == nil {
			err = conn.CloseWrite()
		}
		done <- err
	}()
	go func() {
		_, err := io.Copy(w, conn)
		if err == nil {
			err = w(nil)
		}
		done <- err
	}()
	for range 2 {
		if err := <-done; err != nil && err != io.EOF { // a Send gives EOF if the other direction has the result
			_ = conn.SetLinger(0)
			return err
		}
	}
	return nil
}
