package kernel

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

// ttlSocket is a UDP socket that chooses and reports the TTL of each datagram.
type ttlSocket struct {
	*net.UDPConn
	t               *testing.T
	level, sendWith int
}

func listenTTL(t *testing.T, ns *kerneltest.NS, at netip.AddrPort) ttlSocket {
	s := ttlSocket{t: t, level: unix.IPPROTO_IP, sendWith: unix.IP_TTL}
	report := unix.IP_RECVTTL
	if at.Addr().Is6() {
		s.level, s.sendWith, report = unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, unix.IPV6_RECVHOPLIMIT
	}
	ns.Do(func() (err error) {
		s.UDPConn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
		return err
	})
	t.Cleanup(func() { s.Close() })
	s.set(report, 1)
	return s
}

func (s ttlSocket) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s ttlSocket) set(option, value int) {
	raw, err := s.SyscallConn()
	s.must(err)
	s.must(raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), s.level, option, value) }))
	s.must(err)
}

func (s ttlSocket) send(to netip.AddrPort, ttl int) {
	s.set(s.sendWith, ttl)
	_, err := s.WriteToUDPAddrPort(fmt.Appendf(nil, "sent with %d.", ttl), to)
	s.must(err)
}

// receive returns the text of the next datagram, followed by the TTL with which it has arrived.
func (s ttlSocket) receive() (string, netip.AddrPort) {
	text, oob := make([]byte, 100), make([]byte, 100)
	s.must(s.SetReadDeadline(time.Now().Add(patience)))
	n, oobn, _, from, err := s.ReadMsgUDPAddrPort(text, oob)
	s.must(err)
	control, err := unix.ParseSocketControlMessage(oob[:oobn])
	s.must(err)
	ttl := control[0].Data[0] | control[0].Data[3] // an int in the host's byte order
	return fmt.Sprintf("%s %d", text[:n], ttl), from
}

func needsHeaderWrites(t *testing.T) {
	if !nft.WritesHeaders() {
		t.Skip("this kernel lets no user namespace change headers")
	}
}

// A cloud's metadata service replies with a TTL of 2 to admit containers, and with 1 to keep them out.
func TestKernelOutboundTrafficLosesOneHop(t *testing.T) {
	t.Parallel()
	needsHeaderWrites(t)
	c := newCluster(t, 1)
	c.bothFamilies()
	c.service("client", "10.0.1.200")
	box := c.task("client", "t1", 0, "app", "10.0.1.11")
	serve(t, c.outside, "outside", 80)
	for inside, outside := range map[string]string{"10.0.1.11": outsideAddr, "fd00:1::b": outsideAddr6} {
		at := netip.AddrPortFrom(netip.MustParseAddr(outside), 9090)
		ask(t, box, "tcp", port6(at.Addr(), 80)) // from now on, no datagram waits for a neighbour
		server := listenTTL(t, c.outside, at)
		client := listenTTL(t, box, netip.AddrPortFrom(netip.MustParseAddr(inside), 0))
		// A datagram with TTL 1 would arrive before the next one.
		pass := func(from, to ttlSocket, at netip.AddrPort) (sender netip.AddrPort) {
			from.send(at, 1)
			for ttl := 2; ttl < lowTTL; ttl++ {
				from.send(at, ttl)
				var got string
				got, sender = to.receive()
				if want := fmt.Sprintf("sent with %d. %d", ttl, ttl-1); got != want {
					t.Fatalf("to %s: got %q, want %q", at, got, want)
				}
			}
			return sender
		}
		pass(server, client, pass(client, server, at))
	}
}

// The host routes a prefix to the fabric, which routes it back. Each round costs one hop.
func TestKernelLoopThroughTheFabricEnds(t *testing.T) {
	t.Parallel()
	needsHeaderWrites(t)
	c := newCluster(t, 1)
	c.bothFamilies()
	c.service("client", "10.0.1.200")
	box := c.task("client", "t1", 0, "app", "10.0.1.11")
	n := c.nodes[0]
	wire := n.host.Capture(n.mesh.cfg.HostLink)
	for inside, looping := range map[string]string{"10.0.1.11": "203.0.113.9", "fd00:1::b": "2001:db8:9::9"} {
		to := netip.MustParseAddr(looping)
		n.host.With(func(conn *nl.Conn) error {
			return conn.ReplaceRoute(nl.Route{
				Dst: netip.PrefixFrom(to, to.BitLen()), Via: n.mesh.cfg.fabricAddr(to.Is6()),
				Index: n.host.Link(n.mesh.cfg.HostLink).Index,
			})
		})
		const ttl = 10
		listenTTL(t, box, netip.AddrPortFrom(netip.MustParseAddr(inside), 0)).send(netip.AddrPortFrom(to, 9090), ttl)
		withTTL := func(ttl byte) func([]byte) bool {
			return func(f []byte) bool {
				if to.Is6() {
					return len(f) > 54 && netip.AddrFrom16([16]byte(f[38:])) == to && f[21] == ttl
				}
				return len(f) > 34 && netip.AddrFrom4([4]byte(f[30:])) == to && f[22] == ttl
			}
		}
		wire.Await("in their last round", 2, withTTL(1))
		for left := byte(1); left < ttl; left++ {
			if n := wire.Count(withTTL(left)); n != 2 {
				t.Errorf("to %s: the link has carried %d packets with TTL %d, want one in each direction", to, n, left)
			}
		}
	}
}
