package whoami

import (
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// lingerFor is how long a persistent connection stays open without a request after shutdown has begun. The
	// response to one more request tells the client that the connection closes. A client on a busy machine may not
	// run for a second or two.
	lingerFor = 4 * time.Second
	// quietFor is the time without a new connection after which the listener is closed. A connection that the kernel
	// has established, but that is not accepted yet, would be reset then.
	quietFor  = 100 * time.Millisecond
	quietLook = 10 * time.Millisecond
	// lingerMost bounds the whole shutdown, in case new connections keep arriving.
	lingerMost = 5 * time.Second
)

// closing shuts a server down without failing a request. net/http closes idle connections at once, so a request that
// is on its way would get no response. Instead, every response has "Connection: close" as soon as shutdown begins,
// and an idle connection is closed only after a while. New connections are still served, including those that are not
// accepted yet.
type closing struct {
	backlog func() int // number of connections that are not accepted yet

	mu    sync.Mutex
	open  map[net.Conn]bool
	begun bool
	last  time.Time // time of the last new connection
}

func newClosing(l net.Listener) *closing {
	return &closing{backlog: func() int { return backlog(l) }, open: map[net.Conn]bool{}}
}

func (c *closing) wrap(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		begun := c.begun
		c.mu.Unlock()
		if begun {
			w.Header().Set("Connection", "close")
		}
		h.ServeHTTP(w, r)
	})
}

func (c *closing) changed(conn net.Conn, s http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch s {
	case http.StateNew:
		c.open[conn], c.last = true, time.Now()
	case http.StateClosed, http.StateHijacked:
		delete(c.open, conn)
	}
}

// wait returns when no connection is open or in the backlog, or after lingerMost.
func (c *closing) wait() {
	c.mu.Lock()
	c.begun, c.last = true, time.Now()
	began := c.last
	c.mu.Unlock()
	tick := time.NewTicker(quietLook)
	defer tick.Stop()
	for waiting := c.backlog(); ; waiting = c.backlog() { // read it before counting the open connections, because accepted ones move there
		now := <-tick.C
		c.mu.Lock()
		open, quiet := len(c.open), now.Sub(c.last) >= quietFor
		c.mu.Unlock()
		switch took := now.Sub(began); {
		case waiting == 0 && quiet && (open == 0 || took >= lingerFor), took >= lingerMost:
			return
		}
	}
}

// backlog returns the number of connections of a listener that are not accepted yet. The kernel reports it in
// tcpi_unacked (tcp_get_info in net/ipv4/tcp.c).
func backlog(l net.Listener) (n int) {
	sc, ok := l.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return 0
	}
	raw.Control(func(fd uintptr) { //nolint:errcheck // a closed listener has no backlog
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			n = int(info.Unacked)
		}
	})
	return n
}
