// Package connlimit limits the connections of clients that are not authenticated: their number, time and data.
package connlimit

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Pool has the limited connections of one listener. If it is full, the address with the most connections loses its
// oldest one. So a host with many connections cannot keep others out.
type Pool struct {
	Conns int           // number of connections
	Bytes int64         // data that is read from each
	Time  time.Duration // lifetime of each
	// If Progress is set, a connection also ends when it has taken ProgressTime for its next Progress bytes.
	Progress     int64
	ProgressTime time.Duration

	mu     sync.Mutex
	count  int
	byHost map[string][]*Conn // oldest first
}

// Conn is a connection that is limited until Release.
type Conn struct {
	net.Conn
	pool     *Pool
	host     string
	ends     time.Time // at the latest
	timer    *time.Timer
	read     atomic.Int64
	released atomic.Bool
}

// Add returns raw with limits. If the pool is full and each address has one connection, it closes raw instead.
func (p *Pool) Add(raw net.Conn) (_ *Conn, ok bool) {
	host, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count >= p.Conns {
		var most []*Conn
		for _, conns := range p.byHost {
			if len(conns) > len(most) {
				most = conns
			}
		}
		if len(most) < 2 { // if all nodes connect at once, some handshakes must be able to finish
			raw.Close()
			return nil, false
		}
		most[0].Conn.Close()
		p.remove(most[0])
	}
	if p.byHost == nil {
		p.byHost = map[string][]*Conn{}
	}
	c := &Conn{Conn: raw, pool: p, host: host, ends: time.Now().Add(p.Time)}
	c.timer = time.AfterFunc(c.timeLeft(), func() { c.Close() })
	p.byHost[host] = append(p.byHost[host], c)
	p.count++
	return c, true
}

// remove takes a connection out of the pool if it is there. The caller holds mu.
func (p *Pool) remove(c *Conn) {
	if c.released.Swap(true) {
		return
	}
	c.timer.Stop()
	p.count--
	p.byHost[c.host] = slices.DeleteFunc(p.byHost[c.host], func(o *Conn) bool { return o == c })
	if len(p.byHost[c.host]) == 0 {
		delete(p.byHost, c.host)
	}
}

// timeLeft returns the time until a connection ends, if it has just been opened or has made progress.
func (c *Conn) timeLeft() time.Duration {
	left := time.Until(c.ends)
	if c.pool.Progress > 0 {
		left = min(left, c.pool.ProgressTime)
	}
	return left
}

// noteProgress gives a connection the time for its next bytes.
func (c *Conn) noteProgress() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	if !c.released.Load() {
		c.timer.Reset(c.timeLeft())
	}
}

// Release ends the limits of a connection.
func (c *Conn) Release() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	c.pool.remove(c)
}

func (c *Conn) Close() error {
	defer c.Release()
	return c.Conn.Close()
}

func (c *Conn) Read(b []byte) (int, error) {
	if c.released.Load() {
		return c.Conn.Read(b)
	}
	left := c.pool.Bytes - c.read.Load()
	if left <= 0 {
		c.Close()
		return 0, fmt.Errorf("a client that is not authenticated may send %d bytes", c.pool.Bytes)
	}
	n, err := c.Conn.Read(b[:min(int64(len(b)), left)])
	total := c.read.Add(int64(n))
	if step := c.pool.Progress; step > 0 && total/step > (total-int64(n))/step {
		c.noteProgress()
	}
	return n, err
}
