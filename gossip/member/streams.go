package member

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/swarmnet/swarmnet/internal/rpc/connlimit"
)

// Limits for incoming TCP connections. memberlist reads a whole message before it can check its key.
const (
	maxStreams    = 128
	maxStreamSize = 4 << 20 // octets
	streamTimeout = 4 * time.Second
)

// tlsHandshake is the first octet of a TLS connection (RFC 8446 section 5.1). memberlist's streams begin with 244.
const tlsHandshake = 22

// streamSorter is a transport that limits incoming connections, and keeps those with TLS from memberlist.
type streamSorter struct {
	memberlist.Transport
	sorted chan net.Conn
}

func (s *streamSorter) StreamCh() <-chan net.Conn { return s.sorted }

// run passes each connection to serveTLS or to memberlist, until ctx ends.
func (s *streamSorter) run(ctx context.Context, serveTLS func(net.Conn)) error {
	pool := connlimit.Pool{Conns: maxStreams, Bytes: maxStreamSize, Time: streamTimeout}
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case raw := <-s.Transport.StreamCh():
			if c, ok := pool.Add(raw); ok {
				wg.Go(func() { s.sort(ctx, c, serveTLS) })
			}
		}
	}
}

func (s *streamSorter) sort(ctx context.Context, c net.Conn, serveTLS func(net.Conn)) {
	defer context.AfterFunc(ctx, func() { c.Close() })()
	first := make([]byte, 1)
	_, err := io.ReadFull(c, first)
	whole := peeked{c, io.MultiReader(bytes.NewReader(first), c)}
	switch {
	case err != nil:
	case first[0] == tlsHandshake:
		serveTLS(whole)
	default:
		select {
		case s.sorted <- whole:
			return
		case <-ctx.Done():
		}
	}
	c.Close()
}

// peeked is a connection that is read from its beginning again.
type peeked struct {
	net.Conn
	r io.Reader
}

func (p peeked) Read(b []byte) (int, error) { return p.r.Read(b) }
