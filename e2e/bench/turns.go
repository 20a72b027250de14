package main

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// turnWay is a way on which one thread is both client and server. The kernel handles a packet on all its hops within
// the sender's system call. So the thread's CPU time has the whole cost of the way, and no waiting or waking. The
// sockets stay open until the process ends.
type turnWay struct {
	to         unix.SockaddrInet4
	listener   int
	short, big ends // for requests, and for bulk data
	seen       netip.Addr
	buf        []byte
}

// ends are the sockets of a connection.
type ends struct{ client, server int }

// turnKinds are the steps that are measured, with their number in one turn. A microsecond for a megabyte is a
// millisecond for a gigabyte.
var turnKinds = [...]struct {
	unit string
	each int
	step func(*turnWay) error
}{
	{"us a connection", 6, (*turnWay).connection},
	{"us a request", 24, func(w *turnWay) error { return w.request(w.short) }},
	{"ms a GB", 3, (*turnWay).megabyte},
}

// turnCosts has the CPU time of one step of each kind in each round, and the client's address as the server sees it.
type turnCosts struct {
	Micros [len(turnKinds)]sample
	Seen   netip.Addr
}

// newTurnWay listens on targetPort in the namespace at server, which the caller's thread reaches at to.
func newTurnWay(server string, to netip.AddrPort) (*turnWay, error) {
	w := &turnWay{to: unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}}
	w.buf = make([]byte, 250_000)
	if err := netns.Do(server, func() (err error) {
		if w.listener, err = blockingSocket(); err != nil {
			return err
		}
		return errors.Join(unix.SetsockoptInt(w.listener, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1),
			unix.SetsockoptInt(w.listener, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
			unix.Bind(w.listener, &unix.SockaddrInet4{Port: targetPort}), unix.Listen(w.listener, 8))
	}); err != nil {
		return nil, err
	}
	var err error
	if w.short, err = w.dial(); err == nil {
		w.big, err = w.dial()
	}
	return w, err
}

// stopListening frees the server's port for another way.
func (w *turnWay) stopListening() { unix.Close(w.listener) }

// blockingSocket returns a TCP socket whose calls fail after ten seconds. It uses cubic, because pacing needs timers.
func blockingSocket() (int, error) {
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	limit := &unix.Timeval{Sec: 10}
	return s, errors.Join(unix.SetsockoptTimeval(s, unix.SOL_SOCKET, unix.SO_RCVTIMEO, limit),
		unix.SetsockoptTimeval(s, unix.SOL_SOCKET, unix.SO_SNDTIMEO, limit),
		unix.SetsockoptString(s, unix.IPPROTO_TCP, unix.TCP_CONGESTION, "cubic"))
}

// uninterrupted repeats a system call that a signal of the runtime has interrupted.
func uninterrupted(call func() error) error {
	for {
		if err := call(); err != unix.EINTR {
			return err
		}
	}
}

func (w *turnWay) dial() (e ends, err error) {
	if e.client, err = blockingSocket(); err != nil {
		return e, err
	}
	noTimeWait := &unix.Linger{Onoff: 1}
	if err := unix.SetsockoptLinger(e.client, unix.SOL_SOCKET, unix.SO_LINGER, noTimeWait); err != nil {
		return e, err
	}
	if err := uninterrupted(func() error { return unix.Connect(e.client, &w.to) }); err != nil {
		return e, err
	}
	err = uninterrupted(func() (err error) {
		var from unix.Sockaddr
		if e.server, from, err = unix.Accept(w.listener); err == nil {
			w.seen = netip.AddrFrom4(from.(*unix.SockaddrInet4).Addr)
		}
		return err
	})
	return e, err
}

// pass sends up to size bytes from one socket, reads them at the other, and returns their number.
func (w *turnWay) pass(from, to, size int) (int, error) {
	sent, err := unix.SendmsgN(from, w.buf[:size], nil, nil, unix.MSG_DONTWAIT)
	for left, n := sent, 0; left > 0 && err == nil; left -= n {
		if n, err = w.read(to, left); err == nil && n == 0 {
			err = unix.ECONNRESET
		}
	}
	return sent, err
}

func (w *turnWay) read(s, size int) (n int, err error) {
	err = uninterrupted(func() (err error) { n, err = unix.Read(s, w.buf[:size]); return err })
	return n, err
}

func (w *turnWay) request(e ends) error {
	_, err := w.pass(e.client, e.server, 8)
	if err == nil {
		_, err = w.pass(e.server, e.client, 8)
	}
	return err
}

// connection opens a connection for one request. The server closes first.
func (w *turnWay) connection() error {
	e, err := w.dial()
	if err != nil {
		return err
	}
	defer unix.Close(e.client)
	if err := cmp.Or(w.request(e), unix.Close(e.server)); err != nil {
		return err
	}
	_, err = w.read(e.client, 1)
	return err
}

func (w *turnWay) megabyte() (err error) {
	for left, n := 1_000_000, 0; left > 0 && err == nil; left -= n {
		n, err = w.pass(w.big.server, w.big.client, min(left, len(w.buf)))
	}
	return err
}

// takeTurns gives each way a short turn in each round, in a random order. So a change of the machine's speed affects
// all ways alike. The caller must be locked to its thread.
func takeTurns(ways []*turnWay, rounds int) ([]turnCosts, error) {
	out := make([]turnCosts, len(ways))
	for k, kind := range turnKinds {
		for range rounds {
			for _, i := range rand.Perm(len(ways)) {
				var began float64
				for j := -kind.each / 3; j < kind.each; j++ { // the first steps warm the caches
					if j == 0 {
						began = threadMicros()
					}
					if err := kind.step(ways[i]); err != nil {
						return nil, err
					}
				}
				out[i].Micros[k] = append(out[i].Micros[k], (threadMicros()-began)/float64(kind.each))
				out[i].Seen = ways[i].seen
			}
		}
	}
	return out, nil
}

// threadMicros returns the CPU time of this thread.
func threadMicros() float64 {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // the clock exists on every Linux
	return float64(t.Nano()) / 1e3
}
