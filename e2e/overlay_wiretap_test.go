package e2e

import (
	"bytes"
	byteorder "encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/model"
)

// The network that a wiretap looks for, and a word in all of its requests.
const (
	secretVNI     = 7001
	secretSubnet  = "10.77.0.0/24"
	secretSubnet6 = "fd77::/64"
	secretWord    = "swordfish"
)

// wiretap counts the frames that enter the lab's switch.
type wiretap struct {
	clear, vxlan, wireGuard atomic.Int64 // clear: of the secret network
	idle                    atomic.Int64 // how often there was no frame left to read
	first                   atomic.Pointer[[]byte]
	fd                      int
}

// tap captures on all ports of the lab's switch until the test ends.
func (c cluster) tap() *wiretap {
	c.t.Helper()
	w := &wiretap{}
	err := netns.Do(fmt.Sprintf("/proc/%d/ns/net", c.SupervisorPID()), func() (err error) {
		all := byteorder.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
		w.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, int(all))
		return err
	})
	if err == nil {
		c.t.Cleanup(func() { unix.Close(w.fd) })
		err = errors.Join(unix.SetsockoptInt(w.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 128<<20),
			unix.SetsockoptInt(w.fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1))
	}
	if errors.Is(err, unix.EPERM) {
		c.t.Skipf("this user cannot capture on the lab's switch: %v", err)
	} else if err != nil {
		c.t.Fatal(err)
	}
	done := make(chan struct{})
	c.t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for buf := make([]byte, 1<<17); c.t.Context().Err() == nil; {
			if n, _, err := unix.Recvfrom(w.fd, buf, unix.MSG_DONTWAIT); err != nil {
				w.idle.Add(1)
				_, _ = unix.Poll([]unix.PollFd{{Fd: int32(w.fd), Events: unix.POLLIN}}, 50)
			} else if w.reveals(buf[:n], c.Addr(lab.Outside)) && w.clear.Add(1) == 1 {
				w.first.Store(new(bytes.Clone(buf[:min(n, 160)])))
			}
		}
	}()
	return w
}

// reveals reports whether a frame has the VNI, an address or the word of the secret network. The client of published
// ports may say the word itself.
func (w *wiretap) reveals(frame []byte, client netip.Addr) bool {
	var src, dst netip.Addr
	var proto byte
	var body []byte
	switch {
	case len(frame) >= 34 && string(frame[12:14]) == "\x08\x00":
		src, dst = netip.AddrFrom4([4]byte(frame[26:])), netip.AddrFrom4([4]byte(frame[30:]))
		proto, body = frame[23], frame[34:]
	case len(frame) >= 54 && string(frame[12:14]) == "\x86\xdd":
		src, dst = netip.AddrFrom16([16]byte(frame[22:])), netip.AddrFrom16([16]byte(frame[38:]))
		proto, body = frame[20], frame[54:]
	}
	for _, subnet := range []string{secretSubnet, secretSubnet6} {
		if p := netip.MustParsePrefix(subnet); p.Contains(src) || p.Contains(dst) {
			return true
		}
	}
	if proto == unix.IPPROTO_UDP && len(body) >= 16 {
		switch byteorder.BigEndian.Uint16(body[2:]) {
		case model.DefaultEncryptionPort:
			w.wireGuard.Add(1)
		case model.DefaultDataPathPort:
			w.vxlan.Add(1)
			vni := byteorder.BigEndian.Uint32(body[12:]) >> 8
			return vni == secretVNI || vni == 0 || w.reveals(body[16:], netip.IPv4Unspecified())
		}
	}
	return src != client && dst != client && bytes.Contains(frame, []byte(secretWord))
}

// sawOnlyWireGuard fails the test if the capture has a clear frame of the secret network, or has missed any frame.
func (c cluster) sawOnlyWireGuard(w *wiretap) {
	c.t.Helper()
	idle := w.idle.Load()
	labtest.Eventually(c.t, "the capture to be read", func() error {
		if w.idle.Load() < idle+2 {
			return errors.New("frames wait")
		}
		return nil
	})
	stats, err := unix.GetsockoptTpacketStats(w.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil || stats.Drops > 0 || w.wireGuard.Load() == 0 {
		c.t.Fatalf("the capture is incomplete: %d frames of WireGuard, %+v, %v", w.wireGuard.Load(), stats, err)
	}
	if first := w.first.Load(); first != nil {
		c.t.Fatalf("%d frames were not encrypted; the first: %x", w.clear.Load(), *first)
	}
}
