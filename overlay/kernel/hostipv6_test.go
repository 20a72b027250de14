package kernel

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// advertise sends a router advertisement with a prefix for SLAAC to all nodes of a link (RFC 4861 section 4.2).
func advertise(link int, p netip.Prefix) error {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255); err != nil {
		return err
	}
	const advertisement, prefixOption, onLinkAndAutonomous = 134, 3, 0xc0
	header := []byte{advertisement, 15: 0}
	option := []byte{prefixOption, 4, byte(p.Bits()), onLinkAndAutonomous, 5: 1, 9: 1, 15: 0} // lifetimes of 2^16 s
	all := &unix.SockaddrInet6{Addr: [16]byte(net.IPv6linklocalallnodes), ZoneId: uint32(link)}
	return unix.Sendto(fd, slices.Concat(header, option, p.Addr().AsSlice()), 0, all)
}

func TestKernelLaterLinkGetsASLAACAddress(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPv6)
	h, router := newSite(t, 1).hosts[0], kerneltest.NewNamespace(t)
	h.reconcile()
	kerneltest.Veth(t, underlayMTU, kerneltest.End{NS: h.NS, Name: "late"},
		kerneltest.End{NS: router, Name: "lan", Addrs: []string{"fe80::1/64"}})
	prefix, late, lan := netip.MustParsePrefix("2001:db8:7::/64"), h.Link("late").Index, router.Link("lan").Index
	testwait.Until(t, "an address from the router's prefix", func() bool {
		router.Do(func() error {
			_ = advertise(lan, prefix) // it fails until the link has a carrier
			return nil
		})
		var addrs []netip.Prefix
		h.With(func(c *nl.Conn) (err error) {
			addrs, err = c.Addrs(late)
			return err
		})
		return slices.ContainsFunc(addrs, prefix.Overlaps)
	})
}

func TestKernelOutboundIPv6FailsWhileTheHostHasNone(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPv6)
	s := newSite(t, 2, 1)
	h := s.hosts[0]
	disable := func(value string) {
		h.With(func(c *nl.Conn) error { return c.Sysctl("net/ipv6/conf/all/disable_ipv6", value) })
		h.reconcile()
	}
	unreachable := func(from *box) {
		t.Helper()
		_, _, err := ask(from.NS, netip.MustParseAddrPort("[2001:db8:1::2]:8000"), reach)
		if !errors.Is(err, unix.ENETUNREACH) {
			t.Errorf("a connection from %s: %v", from.spec.Name, err)
		}
	}
	a, b := h.addBox(1, 5), s.hosts[1].addBox(1, 6)
	s.converge(a, b)
	disable("1")
	unreachable(a)
	sees(t, a.NS, b.NS, b.six, a.six.String())

	s.addLocal(1, model.NetworkSpec{})
	guest := h.addGuest(1, 5)
	s.converge(guest)
	unreachable(guest)

	disable("0")
	own, eth0 := netip.MustParsePrefix("2001:db8:1::1/64"), h.Link("eth0").Index
	h.With(func(c *nl.Conn) error { return c.AddAddr(eth0, own) })
	sees(t, a.NS, s.hosts[1].NS, netip.MustParseAddr("2001:db8:1::2"), own.Addr().String())
}
