package roundtrip

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// Meter measures the line of a node on its connections to the managers. It is safe for concurrent use.
type Meter struct {
	Floor time.Duration // the round trip to expect even if it is shorter now

	mu       sync.Mutex
	conns    []watched
	measured time.Duration
}

type watched struct {
	conn    net.Conn
	silence func(roundTrip time.Duration) time.Duration
	overdue time.Duration // since the answer to a ping was due
}

// PingAfter is the time without data after which the user of a connection must ping its peer. The Meter closes a
// connection without an answer. gRPC could do that, too, but its timeout gets no grace while this process runs late.
const PingAfter = 10 * time.Second

const measureEvery = time.Second

// RoundTrip returns the round trip to expect. Without a connection, the last measurement counts.
func (m *Meter) RoundTrip() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(m.measured, m.Floor)
}

// Dial connects over TCP, and keeps the connection's limit of silence at the result of silence. If ctx ends first, the
// handshake continues, so that the next attempt knows how slow the line is.
func (m *Meter) Dial(ctx context.Context, addr string, silence func(roundTrip time.Duration) time.Duration,
) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	done := make(chan result)
	go func() {
		dialer := net.Dialer{Timeout: 2 * model.MaxRoundTrip, KeepAlive: -1} // gRPC has its own keepalives
		conn, err := dialer.Dial("tcp", addr)
		if err == nil {
			m.measure(watched{conn: conn, silence: silence})
		}
		select {
		case done <- result{conn, err}:
		case <-ctx.Done():
			if err == nil {
				conn.Close()
			}
		}
	}()
	select {
	case r := <-done:
		return r.conn, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// SinceData returns the time since the peer has last sent data on the connection with a local address. ok is false if
// there is no such connection.
func (m *Meter) SinceData(local net.Addr) (d time.Duration, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.conns {
		if w.conn.LocalAddr() == local { // the same pointer, because connections to several peers may share a port
			s, open := sampleOf(w.conn)
			return s.sinceData, open
		}
	}
	return 0, false
}

// Run measures until ctx ends.
func (m *Meter) Run(ctx context.Context) error {
	for wake.Sleep(ctx, pulse.In(measureEvery)) {
		m.measure()
		m.enforce(sampleOf)
	}
	return nil
}

// measure takes the longest round trip of the open connections, and forgets the closed ones.
func (m *Meter) measure(added ...watched) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var longest time.Duration
	m.conns = slices.DeleteFunc(append(m.conns, added...), func(w watched) bool {
		s, open := sampleOf(w.conn)
		longest = max(longest, notable(s.current))
		return !open
	})
	if len(m.conns) > 0 {
		m.measured = longest
	}
}

// enforce adapts the limits of silence, and closes the connections whose peers answer no ping. It counts its own calls
// instead of the time, because a ping waits while this process does.
func (m *Meter) enforce(sampleOf func(net.Conn) (sample, bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.conns {
		w := &m.conns[i]
		limit := w.silence(max(m.measured, m.Floor))
		LimitSilence(w.conn, limit) // each time, because gRPC sets its own limit on a new connection
		s, _ := sampleOf(w.conn)
		if s.sinceData < PingAfter {
			w.overdue = 0
			continue
		}
		if w.overdue >= limit+lag.Grace() {
			w.conn.Close()
		}
		w.overdue += measureEvery
	}
}
