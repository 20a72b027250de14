package member

import (
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// line connects a member to an infinitely fast core. Packets and streams wait in the same queues, so a download delays
// the probes, as it does on a real line.
type line struct {
	up, down queue
	delay    time.Duration // one way
	loss     float64       // of packets, in each direction
	received atomic.Int64  // octets
}

// queue is one direction of a line.
type queue struct {
	bitsPerSecond float64 // 0: unlimited

	mu      sync.Mutex
	emptyAt time.Time
	longest time.Duration // that anything has waited
}

// pass returns the time at which octets leave the queue, if they come at the given time.
func (q *queue) pass(at time.Time, octets int) time.Time {
	if q.bitsPerSecond == 0 {
		return at
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.emptyAt.Before(at) {
		q.emptyAt = at
	}
	q.longest = max(q.longest, q.emptyAt.Sub(at))
	q.emptyAt = q.emptyAt.Add(time.Duration(float64(8*octets) / q.bitsPerSecond * float64(time.Second)))
	return q.emptyAt
}

// path leads from one member to another.
type path struct{ from, to *line }

func (p path) oneWay() time.Duration { return p.from.delay + p.to.delay }

func (p path) loses() bool { return rand.Float64() < p.from.loss+p.to.loss }

// carry returns the time at which octets arrive, if they are sent now.
func (p path) carry(octets int) time.Time {
	p.to.received.Add(int64(octets))
	return p.to.down.pass(p.from.up.pass(time.Now(), octets), octets).Add(p.oneWay())
}

func (p path) sendPacket(octets int, deliver func()) {
	if !p.loses() {
		time.AfterFunc(time.Until(p.carry(octets+packetHeaders)), deliver)
	}
}

// shakeHands waits until the server accepts a connection. It returns false after the timeout.
func (p path) shakeHands(timeout time.Duration) bool {
	const synTimeout = time.Second // RFC 6298 section 2.1
	took := time.Until(p.carry(streamHeaders)) + p.oneWay()
	for p.loses() {
		took += synTimeout
	}
	time.Sleep(min(took, timeout))
	return took < timeout
}

// segment is the payload of a TCP packet.
const segment = 1400

// lineStream sends like TCP: one window in each round trip. The window starts with ten segments (RFC 6928) and doubles,
// or halves after a loss.
type lineStream struct {
	net.Conn
	path   path
	window int // segments
}

func newLineStream(c net.Conn, p path) net.Conn { return &lineStream{Conn: c, path: p, window: 10} }

func (s *lineStream) Write(b []byte) (written int, err error) {
	for written < len(b) {
		flight := b[written:min(len(b), written+s.window*segment)]
		var arrivals []time.Time
		lost := false
		for range (len(flight) + segment - 1) / segment {
			arrivals = append(arrivals, s.path.carry(min(len(flight), segment)+packetHeaders))
			lost = lost || s.path.loses()
		}
		s.window *= 2
		if lost {
			s.window = max(2, s.window/4)
			time.Sleep(2 * s.path.oneWay()) // until the retransmission
		}
		for i, arrival := range arrivals {
			time.Sleep(time.Until(arrival))
			n, err := s.Conn.Write(flight[i*segment : min(len(flight), (i+1)*segment)])
			written += n
			if err != nil {
				return written, err
			}
		}
		if written < len(b) {
			time.Sleep(s.path.oneWay()) // until the acknowledgement
		}
	}
	return written, nil
}

// longestWait returns the longest time that a packet has waited so far.
func (q *queue) longestWait() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.longest
}
