package member

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// A suspicion and its refutation are sent to every member. On overloaded hosts, that work makes further probes fail,
// and a large cluster never calms down. memberlist's timeouts are fixed, but it suspects a peer only after a last ping
// over TCP. So that connection gets more time. A host or a daemon that is gone accepts none, and is suspected as early
// as ever.

// In a large cluster, a peer whose kernel has accepted a connection gets patiencePerPeer for each peer, because the
// cost of a suspicion grows with them.
const patiencePerPeer, mostPatience = 100 * time.Millisecond, 20 * time.Second

// patience returns the time that is added to memberlist's deadline for a connection.
func (m *Member) patience() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.large() {
		return 0
	}
	return min(patiencePerPeer*time.Duration(len(m.peers)), mostPatience) + lag.Grace()
}

// DialTimeout returns a connection with extended deadlines.
func (s *streamSorter) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	patience := s.patience()
	if patience > 0 { // a pause of the probePacer may have used up the timeout
		timeout = max(timeout, pingTick) + lag.Grace()
	}
	conn, err := s.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	return patientConn{conn, patience}, nil
}

type patientConn struct {
	net.Conn
	patience time.Duration
}

func (c patientConn) SetDeadline(deadline time.Time) error {
	if !deadline.IsZero() {
		deadline = deadline.Add(c.patience)
	}
	return c.Conn.SetDeadline(deadline)
}

// probePacer delays memberlist's next probe while this node runs late. A probe with a late answer costs four other
// members a ping each. memberlist calls one of the two pausing methods in each probe, in the goroutine that probes.
type probePacer struct {
	ctx context.Context
	m   *Member
}

func (p probePacer) pause() {
	if backoff := p.m.backoff(); backoff > 0 {
		wake.Sleep(p.ctx, backoff)
	}
}

func (p probePacer) AckPayload() []byte { return nil }

// NotifyPingComplete follows a timely answer.
func (p probePacer) NotifyPingComplete(*memberlist.Node, time.Duration, []byte) { p.pause() }

// skipsTCP precedes the ping over TCP, whose patience covers the pause.
func (p probePacer) skipsTCP(string) bool {
	p.pause()
	return false
}
