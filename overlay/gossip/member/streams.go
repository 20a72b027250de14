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
	// A stream ends unless it brings streamProgress octets in each streamTimeout. So a page arrives on a line of
	// 8 kbit/s. No stream lasts longer than maxStreamTime.
	streamProgress = 4 << 10
	streamTimeout  = 4 * time.Second
	maxStreamTime  = 60 * time.Second
)

// tlsHandshake is the first octet of a TLS connection (RFC 8446 section 5.1). memberlist's streams begin with 244.
const tlsHandshake = 22

// streamSorter is a transport that limits incoming connections, and keeps those with TLS from memberlist.
type streamSorter struct {
	memberlist.Transport
	sorted chan net.Conn
}

func (s *streamSorter) StreamCh() <-chan net.Conn { return s.sorted }

// DialTimeout limits an outgoing stream too. memberlist sets no deadline for our messages, so a peer that vanishes
// in the middle of a page would block a sender for a quarter of an hour.
func (s *streamSorter) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	c, err := s.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	_ = c.SetDeadline(time.Now().Add(maxStreamTime)) // it fails only for a closed connection, as all writes then do
	return c, nil
}

// run passes each connection to serveTLS or to memberlist, until ctx ends.
func (s *streamSorter) run(ctx context.Context, serveTLS func(net.Conn)) error {
	pool := connlimit.Pool{
		Conns: maxStreams, Bytes: maxStreamSize, Time: maxStreamTime, Progress: streamProgress, ProgressTime: streamTimeout,
	}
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

// SetDeadline leaves the end of the stream to the pool. memberlist would end it after 2 s, even while data arrives.
func (peeked) SetDeadline(time.Time) error { return nil }
