package kernel

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// patience bounds a single request.
var patience = testwait.Limit

// serve replies to each line and each datagram on the port with "NAME ADDRESS-OF-THE-CLIENT LINE".
func serve(t *testing.T, ns *kerneltest.NS, name string, port int) {
	t.Helper()
	var ln net.Listener
	var pc net.PacketConn
	ns.Do(func() (err error) {
		if ln, err = net.Listen("tcp", fmt.Sprintf(":%d", port)); err != nil {
			return err
		}
		pc, err = net.ListenPacket("udp", fmt.Sprintf(":%d", port))
		return err
	})
	t.Cleanup(func() { ln.Close(); pc.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { c.Close() })
			go func() {
				for s := bufio.NewScanner(c); s.Scan(); {
					fmt.Fprintf(c, "%s %s %s\n", name, c.RemoteAddr(), s.Text())
				}
				c.Close()
			}()
		}
	}()
	go func() {
		buf := make([]byte, 1500)
		for {
			n, from, err := pc.ReadFrom(buf)
			if err != nil {
				return
			}
			fmt.Fprintf(pcTo{pc, from}, "%s %s %s\n", name, from, buf[:n])
		}
	}()
}

type pcTo struct {
	net.PacketConn
	to net.Addr
}

func (p pcTo) Write(b []byte) (int, error) { return p.WriteTo(b, p.to) }

// dial opens a connection from a namespace. from may be ":0".
func dial(ns *kerneltest.NS, network, from, to string) (net.Conn, error) {
	return dialWith(ns, network, from, to, nil)
}

// dialWith is like dial, with an additional socket option for TCP.
func dialWith(ns *kerneltest.NS, network, from, to string, option func(fd int) error) (c net.Conn, err error) {
	d, local := net.Dialer{Timeout: patience}, addrPort(from)
	if addrPort(to).Addr().Is6() {
		network += "6"
		if local.Addr().IsUnspecified() {
			local = netip.AddrPortFrom(netip.IPv6Unspecified(), local.Port())
		}
	} else {
		network += "4"
	}
	if strings.HasPrefix(network, "udp") {
		d.LocalAddr = net.UDPAddrFromAddrPort(local)
	} else {
		d.LocalAddr = net.TCPAddrFromAddrPort(local)
		d.Control = func(_, _ string, raw syscall.RawConn) error { // allow one source port for two destinations
			var err error
			return errors.Join(raw.Control(func(fd uintptr) {
				err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
				if option != nil {
					err = errors.Join(err, option(int(fd)))
				}
			}), err)
		}
	}
	err = netns.Do(ns.Path, func() error { c, err = d.Dial(network, to); return err })
	return c, err
}

func addrPort(s string) netip.AddrPort {
	if strings.HasPrefix(s, ":") {
		s = "0.0.0.0" + s
	}
	return netip.MustParseAddrPort(s)
}

var said atomic.Uint64

// say sends a line. It returns the name of the task that replied, and the client address that the task saw.
func say(c net.Conn) (name string, saw netip.AddrPort, err error) {
	return sayLine(c, fmt.Sprintf("hello-%d", said.Add(1)))
}

func sayLine(c net.Conn, line string) (name string, saw netip.AddrPort, err error) {
	return sayTimes(c, line, int(patience/askAgain))
}

// askAgain is the time after which a client repeats a datagram. One may be lost, for example while a bridge adds a
// new port.
const askAgain = time.Second

// sayTimes sends a datagram up to tries times until there is a reply.
func sayTimes(c net.Conn, line string, tries int) (name string, saw netip.AddrPort, err error) {
	each := askAgain
	if c.LocalAddr().Network() != "udp" {
		tries, each = 1, patience
	}
	for ; tries > 0; tries-- {
		_ = c.SetDeadline(time.Now().Add(each))
		if _, err = fmt.Fprintln(c, line); err != nil {
			return "", saw, err
		}
		if name, saw, err = answerTo(c, line); !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	return name, saw, err
}

// answerTo reads the reply to a line. Late replies to other lines are skipped.
func answerTo(c net.Conn, line string) (name string, saw netip.AddrPort, err error) {
	buf := make([]byte, 1500)
	for {
		n, err := c.Read(buf)
		if err != nil {
			return "", saw, err
		}
		f := strings.Fields(string(buf[:n]))
		if len(f) < 2 {
			return "", saw, fmt.Errorf("odd answer %q", buf[:n])
		}
		if len(f) == 3 && f[2] != line {
			continue
		}
		saw, err = netip.ParseAddrPort(f[1])
		return f[0], saw, err
	}
}

// ask sends one request and fails the test if there is no reply.
func ask(t *testing.T, ns *kerneltest.NS, network, to string) (name string, saw netip.AddrPort) {
	t.Helper()
	return askFrom(t, ns, network, ":0", to)
}

// askFrom is like ask, from a given source port. A reused port may still have a UDP conntrack entry, which leads to
// the old task.
func askFrom(t *testing.T, ns *kerneltest.NS, network, from, to string) (name string, saw netip.AddrPort) {
	t.Helper()
	c, err := dial(ns, network, from, to)
	if err != nil {
		t.Fatalf("%s %s: %v", network, to, err)
	}
	defer c.Close()
	name, saw, err = say(c)
	if err != nil {
		t.Fatalf("%s %s: %v", network, to, err)
	}
	return name, saw
}

// refused checks that a connection is refused: at the first or second packet of TCP, or at one of three datagrams.
func refused(t *testing.T, ns *kerneltest.NS, network, to string) {
	t.Helper()
	c, err := dialWith(ns, network, ":0", to, func(fd int) error { return syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_SYNCNT, 1) })
	if err == nil {
		defer c.Close()
		_, _, err = sayTimes(c, fmt.Sprintf("hello-%d", said.Add(1)), 3)
	}
	// If the namespace of the client itself rejects a UDP packet, the send call fails with EPERM.
	if !errors.Is(err, syscall.ECONNREFUSED) && !(network == "udp" && errors.Is(err, syscall.EPERM)) {
		t.Fatalf("%s %s: %v, want it refused", network, to, err)
	}
}
