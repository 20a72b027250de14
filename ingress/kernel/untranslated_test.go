package kernel

import (
	"bytes"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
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
		conn, err = net.DialTimeout("tcp", l.Addr().String(), testwait.Limit)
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
			site := newCluster(t, 1)
			site.bothFamilies()
			site.local("routed", 1, map[string]string{overlay.OptionMasquerade: "false"})
			routed, six := site.set.Networks["routed"], netip.MustParsePrefix("fd18::/64")
			routed.Subnets = append(routed.Subnets, model.Subnet{Prefix: six, Gateway: six.Addr().Next()})
			site.set.Networks["routed"] = routed
			network, addr := model.NetworkID("app"), "10.0.1.11"
			if c.routed {
				network, addr = "routed", "172.18.1.11"
			}
			client, node, up := site.task("", "client", 0, network, addr), site.nodes[0], overlaykernel.DefaultUplink()
			family, server, host, fabric := 0, outsideAddr, node.under, up.Fabric4
			if c.v6 {
				family, server, host, fabric = 1, outsideAddr6, netip.MustParseAddr("2001:db8:1::1"), up.Fabric6
			}
			back := nl.Route{Dst: routed.Subnets[family].Prefix, Via: host, Index: site.outside.Link("eth0").Index}
			site.outside.With(func(conn *nl.Conn) error { return conn.ReplaceRoute(back) })
			source := site.set.Endpoints["client"].Addrs[family].Addr()
			forgetful := []*kerneltest.NS{node.host, node.fabricNS()}
			if c.fabricRemembers {
				source, forgetful = fabric.Addr(), forgetful[:1]
			}
			link, wire := node.host.Capture(overlaykernel.HostLink), node.host.Capture("eth0")
			closeLate(t, client, site.outside, netip.MustParseAddr(server), forgetful...)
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
