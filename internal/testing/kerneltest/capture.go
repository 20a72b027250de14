package kerneltest

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// Capture records the frames that an interface sends and receives.
type Capture struct {
	t    testing.TB
	conn syscall.RawConn

	mu     sync.Mutex
	frames [][]byte
	buf    [1 << 16]byte
}

// Capture records all Ethernet frames of an interface until the test ends.
func (n *NS) Capture(link string) *Capture {
	n.t.Helper()
	index, fd := n.Link(link).Index, -1
	n.Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			return err
		}
		return unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: index, Protocol: binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})})
	})
	f := os.NewFile(uintptr(fd), "capture")
	conn, err := f.SyscallConn()
	if err != nil {
		n.t.Fatal(err)
	}
	c := &Capture{t: n.t, conn: conn}
	ended := make(chan struct{})
	n.t.Cleanup(func() {
		f.Close()
		<-ended
	})
	go func() { // otherwise the buffer of the socket would overflow
		defer close(ended)
		_ = conn.Read(func(fd uintptr) bool { return !c.read(int(fd)) }) // until the file is closed or the interface is deleted
	}()
	return c
}

// read records the frames that wait in the socket, and reports whether more can arrive.
func (c *Capture) read(fd int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		got, err := unix.Read(fd, c.buf[:])
		switch err {
		case nil:
			c.frames = append(c.frames, bytes.Clone(c.buf[:got]))
		case unix.EINTR:
		default:
			return err == unix.EAGAIN
		}
	}
}

// Count returns the number of recorded frames that meant accepts. It includes every frame that passed the interface
// before the call.
func (c *Capture) Count(meant func(frame []byte) bool) (n int) {
	_ = c.conn.Control(func(fd uintptr) { c.read(int(fd)) }) // a closed file has no more frames
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range c.frames {
		if meant(f) {
			n++
		}
	}
	return n
}

// Await waits for n frames that meant accepts, and fails the test if they do not come.
func (c *Capture) Await(what string, n int, meant func(frame []byte) bool) {
	c.t.Helper()
	for deadline := testwait.Deadline(); c.Count(meant) < n; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("%d frames are %s, want %d", c.Count(meant), what, n)
		}
	}
}

// SendsTo sends datagrams from the namespace to addr until one leaves with the Ethernet destination mac. It fails the
// test earlier than the kernel would replace a stale neighbour entry by itself: an entry is valid for at least 15 s,
// and then for 8 s until the kernel gives it up.
func (n *NS) SendsTo(wire *Capture, addr netip.Addr, mac [6]byte) {
	n.t.Helper()
	kind, at := "\x08\x00", 30
	if addr.Is6() {
		kind, at = "\x86\xdd", 38
	}
	to := string(addr.AsSlice())
	meant := func(f []byte) bool {
		return len(f) >= 90 && string(f[:6]) == string(mac[:]) && string(f[12:14]) == kind && string(f[at:at+len(to)]) == to && f[len(f)-1] == mark
	}
	for deadline := time.Now().Add(12 * time.Second); wire.Count(meant) == 0; time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			n.t.Fatalf("nothing that is sent to %s goes to %x", addr, mac)
		}
		n.Say(addr)
	}
}

// mark is the content of the datagrams that Say sends: each byte has this value.
const mark = 0x77

// Say sends a datagram to an address. It does not check whether the datagram arrives.
func (n *NS) Say(to netip.Addr) {
	n.t.Helper()
	n.Do(func() error {
		c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Write(bytes.Repeat([]byte{mark}, 64))
		return err
	})
}

// The following functions select frames, for Count and Await.

// ARP reports whether a frame is an ARP packet (RFC 826) for the address target. operation is 1 for a request and 2
// for a reply.
func ARP(frame []byte, operation byte, target []byte) bool {
	return len(frame) >= 42 && string(frame[12:14]) == "\x08\x06" && frame[21] == operation && string(frame[38:42]) == string(target)
}

// NDP reports whether a frame is a neighbour solicitation (kind 135) or advertisement (136, RFC 4861) for the address
// target.
func NDP(frame []byte, kind byte, target []byte) bool {
	return len(frame) >= 78 && string(frame[12:14]) == "\x86\xdd" && frame[20] == unix.IPPROTO_ICMPV6 && frame[54] == kind && string(frame[62:78]) == string(target)
}
