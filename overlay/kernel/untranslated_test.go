package kernel

import (
	"bytes"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/overlay"
)

// finFrom selects the frames with a TCP FIN from an address.
func finFrom(a netip.Addr) func([]byte) bool {
	const ethernet, flags, fin = 14, 13, 1
	protocol, source, tcp := ethernet+9, ethernet+12, ethernet+20
	if a.Is6() {
		protocol, source, tcp = ethernet+6, ethernet+8, ethernet+40
	}
	return func(f []byte) bool {
		isTCP := len(f) > tcp+flags && f[protocol] == unix.IPPROTO_TCP
		return isTCP && bytes.HasPrefix(f[source:], a.AsSlice()) && f[tcp+flags]&fin != 0
	}
}

// closeLate connects to a server, and closes the connection after some namespaces have lost their conntrack entries.
func closeLate(t *testing.T, client, server *kerneltest.NS, at netip.Addr, forgetful ...*kerneltest.NS) {
	var l net.Listener
	var conn net.Conn
	server.Do(func() (err error) {
		l, err = net.Listen("tcp", netip.AddrPortFrom(at, 0).String())
		return err
	})
	t.Cleanup(func() { l.Close() })
	client.Do(func() (err error) {
		conn, err = net.DialTimeout("tcp", l.Addr().String(), reach)
		return err
	})
	defer conn.Close()
	accepted, err := l.Accept() // no packet of the handshake is under way after this
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	for _, ns := range forgetful {
		ns.With(func(c *nl.Conn) error {
			_, err := c.DeleteFlows(func(nl.Flow) bool { return true })
			return err
		})
	}
}

// Conntrack forgets a half-closed connection after a minute. A later FIN cannot be masqueraded, and must not leave.
func TestKernelLateFINLeaksNoPrivateAddress(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ v6, fabricRemembers, routed bool }{
		"container's address":      {},
		"container's IPv6 address": {v6: true},
		"fabric's address":         {fabricRemembers: true},
		"fabric's IPv6 address":    {fabricRemembers: true, v6: true},
		"routed network":           {routed: true},
		"routed IPv6 network":      {routed: true, v6: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, home, outside := newHome(t)
			s.addLocal(0, swarmnet.NetworkSpec{})
			s.addLocal(1, swarmnet.NetworkSpec{Options: map[string]string{overlay.OptionMasquerade: "false"}})
			client, routed := home.addGuest(0, 2), home.addGuest(1, 2)
			s.converge(client, routed)
			if c.routed {
				client = routed
			}
			source, back := client.addr, nl.Route{Dst: lan(1, 0), Via: netip.MustParseAddr("192.0.2.1")}
			if c.v6 {
				source, back = client.six, nl.Route{Dst: lan6(1, 0), Via: netip.MustParseAddr("2001:db8:1::1")}
			}
			back.Index = outside.Link("eth0").Index
			outside.With(func(conn *nl.Conn) error { return conn.ReplaceRoute(back) })
			forgetful := []*kerneltest.NS{home.NS, home.inFabric()}
			if c.fabricRemembers {
				source, forgetful = DefaultUplink().fabricAddr(c.v6).Addr(), forgetful[:1]
			}
			link, wire := home.Capture(HostLink), home.Capture("eth0")
			closeLate(t, client.NS, outside, back.Via.Next(), forgetful...)
			if c.routed {
				wire.Await("FINs of the container", 1, finFrom(source))
				return
			}
			link.Await("the FIN and its retransmission", 2, finFrom(source))
			if n := wire.Count(finFrom(source)); n > 0 {
				t.Errorf("%d FINs have left the host from %s", n, source)
			}
		})
	}
}
