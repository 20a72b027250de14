package connlimit

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// client is a connection with endless data.
type client struct {
	net.Conn
	host   byte
	closed atomic.Bool
}

func (c *client) RemoteAddr() net.Addr       { return &net.TCPAddr{IP: net.IP{192, 0, 2, c.host}} }
func (c *client) Read(b []byte) (int, error) { return len(b), nil }
func (c *client) Close() error               { c.closed.Store(true); return nil }

func TestBusiestHostLosesItsOldestConnection(t *testing.T) {
	p := Pool{Conns: 3, Time: time.Hour}
	clients := []*client{{host: 1}, {host: 2}, {host: 2}, {host: 2}, {host: 3}, {host: 4}}
	for _, c := range clients {
		p.Add(c)
	}
	for i, want := range []bool{false, true, true, false, false, true} {
		if clients[i].closed.Load() != want {
			t.Errorf("connection %d: closed is not %v", i, want)
		}
	}
}

func TestDataAndTimeAreLimitedUntilRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Pool{Conns: 3, Bytes: 100, Time: time.Second}
		var loud, idle, known client
		c, _ := p.Add(&loud)
		if n, _ := io.CopyN(io.Discard, c, 1000); n != 100 || !loud.closed.Load() {
			t.Errorf("%d bytes were read, or the connection is open", n)
		}
		p.Add(&idle)
		c, _ = p.Add(&known)
		c.Release()
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if _, err := io.CopyN(io.Discard, c, 1000); err != nil || known.closed.Load() {
			t.Errorf("a released connection has ended: %v", err)
		}
		if !idle.closed.Load() || p.count != 0 || len(p.byHost) != 0 {
			t.Errorf("%d connections are left", p.count)
		}
	})
}

func TestConnectionLastsWhileItMakesProgress(t *testing.T) {
	for _, c := range []struct {
		name           string
		bytesPerSecond int
		lifetime       time.Duration
	}{
		{"silent", 0, 4500 * time.Millisecond},
		{"too slow", 10, 4500 * time.Millisecond},
		{"slow", 30, 20500 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := Pool{Conns: 1, Bytes: 1 << 20, Time: 20500 * time.Millisecond, Progress: 100, ProgressTime: 4500 * time.Millisecond}
			var raw client
			conn, _ := p.Add(&raw)
			began := time.Now()
			for !raw.closed.Load() {
				if _, err := conn.Read(make([]byte, c.bytesPerSecond)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
			}
			if took := time.Since(began); took != c.lifetime.Round(time.Second) {
				t.Errorf("%s: the connection has lasted %v instead of %v", c.name, took, c.lifetime)
			}
		})
	}
}
