package simulation

import (
	"context"
	"io"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// These delays model TCP.
const (
	retransmitWithin = 400 * time.Millisecond
	// Keepalives end a connection whose packets do not arrive.
	abortFirst, abortLast = 5 * time.Second, 15 * time.Second
)

var (
	errRefused = status.Error(codes.Unavailable, "connection refused")
	errReset   = status.Error(codes.Unavailable, "connection reset by peer")
	errAborted = status.Error(codes.Unavailable, "connection timed out")
)

// connection carries one call of gRPC. Its messages arrive in order, and none is lost while both ends are open.
type connection struct {
	w              *World
	client, server *end
	interruptions  int // counts their beginnings and their ends, so it is odd during one
}

// end is one side of a connection.
type end struct {
	n        *node     // nil for the user, who reaches every machine
	daemon   *daemon   // nil for the user, and until the server has accepted
	incoming []*packet // on their way
	isClosed bool
	cancel   context.CancelFunc // of the server's handler; nil until it runs

	mu       sync.Mutex
	received [][]byte
	err      error // what the receiver gets after the messages
	ready    chan struct{}
}

// packet has all messages that were sent at one moment, so that the number of messages does not change the random delays.
type packet struct {
	sent, arrives time.Duration
	contents      []func()
}

func newEnd() *end { return &end{ready: make(chan struct{}, 1)} }

// put passes a message, or with err the end of the messages, to the receiver.
func (e *end) put(message []byte, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.err != nil:
	case err != nil:
		e.err = err
	default:
		e.received = append(e.received, message)
	}
	wake.Up(e.ready)
}

// receive waits for the next message.
func (e *end) receive(ctx context.Context) ([]byte, error) {
	for ctx.Err() == nil {
		e.mu.Lock()
		received, err := e.received, e.err
		e.received = received[min(1, len(received)):]
		e.mu.Unlock()
		if len(received) > 0 {
			return received[0], nil
		}
		if err != nil {
			return nil, err
		}
		select {
		case <-e.ready:
		case <-ctx.Done():
		}
	}
	return nil, status.FromContextError(ctx.Err()).Err()
}

// hasEnded reports whether the other side has ended the call.
func (e *end) hasEnded() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.err != nil
}

func (e *end) close(err error) {
	e.isClosed = true
	if e.cancel != nil {
		e.cancel()
	} else {
		e.put(nil, err)
	}
}

func (c *connection) isOver() bool { return c.client.isClosed && c.server.isClosed }

func (c *connection) other(e *end) *end {
	if e == c.client {
		return c.server
	}
	return c.client
}

// passes reports whether packets arrive now. A daemon that hangs neither reads nor writes.
func (c *connection) passes() bool {
	from, to := c.client.n, c.server.n
	if from == nil {
		return to.on && to.hung == nil
	}
	return c.w.reaches(from, to) && c.w.link(from, to).blocks == 0 && from.hung == nil && to.hung == nil
}

// send calls arrive when a packet has reached the other end, unless that is closed by then.
func (c *connection) send(from *end, arrive func()) {
	w, to := c.w, c.other(from)
	if from.isClosed || to.isClosed {
		return
	}
	p := &packet{sent: w.now, arrives: w.now}
	if n := len(to.incoming); n > 0 && to.incoming[n-1].sent == w.now {
		p = to.incoming[n-1]
	} else {
		p.arrives += w.delay()
		to.incoming = append(to.incoming, p)
		w.after(p.arrives-w.now, func() { c.deliver(to) })
	}
	p.contents = append(p.contents, arrive)
}

func (c *connection) deliver(to *end) {
	for len(to.incoming) > 0 && to.incoming[0].arrives <= c.w.now && c.passes() {
		p := to.incoming[0]
		to.incoming = to.incoming[1:]
		for _, arrive := range p.contents {
			if !to.isClosed {
				arrive()
				synctest.Wait()
			}
		}
	}
}

// hangUp closes an end. The other one gets err, or io.EOF if that is nil.
func (c *connection) hangUp(e *end, err error) {
	if err == nil {
		err = io.EOF
	}
	c.send(e, func() { c.other(e).close(err) })
	e.close(errReset)
}

// relink retransmits the waiting packets if an interruption has ended. If one has begun, it starts the keepalive timeout.
func (c *connection) relink() {
	wasInterrupted, isInterrupted := c.interruptions%2 == 1, !c.passes()
	if isInterrupted == wasInterrupted {
		return
	}
	c.interruptions++
	if wasInterrupted {
		c.w.after(c.w.between(0, retransmitWithin), func() {
			c.deliver(c.server)
			c.deliver(c.client)
		})
		return
	}
	this := c.interruptions
	c.w.after(c.w.between(abortFirst, abortLast), func() {
		if c.interruptions == this {
			c.client.close(errAborted)
			c.server.close(errAborted)
		}
	})
}

// track registers a new connection, so that changes of the links affect it.
func (w *World) track(c *connection) {
	if len(w.connections) == cap(w.connections) {
		w.connections = slices.DeleteFunc(w.connections, (*connection).isOver)
	}
	w.connections = append(w.connections, c)
	c.relink()
}

// hangUp closes the connections of a daemon that has ended.
func (w *World) hangUp(d *daemon) {
	for _, c := range w.connections {
		for _, e := range []*end{c.client, c.server} {
			if e.daemon == d {
				c.hangUp(e, errReset)
			}
		}
	}
}
