package nl

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Addrs returns the addresses of an interface with their prefix lengths, without IPv6 link-local ones of the kernel.
// It leaves out floating addresses, too. Index 0 means all interfaces.
func (c *Conn) Addrs(index int) (out []netip.Prefix, err error) {
	list, err := c.LinkAddrs(index)
	for _, a := range list {
		out = append(out, a.Prefix)
	}
	return out, err
}

// Addr is an address of an interface.
type Addr struct {
	Index  int
	Prefix netip.Prefix

	floating bool
}

// LinkAddrs is Addrs with the interface of each address.
func (c *Conn) LinkAddrs(index int) ([]Addr, error) {
	all, err := c.allAddrs(index)
	return slices.DeleteFunc(all, func(a Addr) bool { return a.floating }), err
}

func (c *Conn) allAddrs(index int) ([]Addr, error) {
	return dump("addresses", func() (out []Addr, err error) {
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			msg := make([]byte, unix.NLMSG_HDRLEN+unix.SizeofIfAddrmsg)
			msg[unix.NLMSG_HDRLEN] = family
			binary.NativeEndian.PutUint32(msg[unix.NLMSG_HDRLEN+4:], uint32(index))
			err = errors.Join(err, c.dumpRaw(msg, unix.RTM_GETADDR, func(body []byte) {
				// A kernel without a family answers with all others.
				if a, ok := parseAddr(body); ok && body[0] == family && (index == 0 || a.Index == index) {
					out = append(out, a)
				}
			}))
		}
		return out, err
	})
}

// parseAddr parses a struct ifaddrmsg and its attributes. ok is false for addresses that the kernel created.
func parseAddr(b []byte) (a Addr, ok bool) {
	if len(b) < unix.SizeofIfAddrmsg {
		return a, false
	}
	var addr, local netip.Addr
	EachAttr(b[unix.SizeofIfAddrmsg:], func(typ uint16, data []byte) {
		switch typ {
		case unix.IFA_ADDRESS:
			addr, _ = netip.AddrFromSlice(data)
		case unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(data)
		case unix.IFA_RT_PRIORITY:
			a.floating = number(data) == floatingMetric && int(b[1]) == max(addr.BitLen(), local.BitLen())
		}
	})
	a.Index, a.Prefix = int(binary.NativeEndian.Uint32(b[4:])), netip.PrefixFrom(addr, int(b[1]))
	if local.IsValid() && local != addr { // addr and the prefix length are those of a peer
		a.Prefix = netip.PrefixFrom(local, local.BitLen())
	}
	return a, a.Prefix.IsValid() && (a.Prefix.Addr().Is4() || !a.Prefix.Addr().IsLinkLocalUnicast())
}

// LinkWith returns the interface with an address that Addrs would list.
func (c *Conn) LinkWith(addr netip.Addr) (l Link, ok bool, err error) {
	list, err := c.LinkAddrs(0)
	at := slices.IndexFunc(list, func(a Addr) bool { return a.Prefix.Addr() == addr })
	if at < 0 {
		return Link{}, false, err
	}
	l, err = c.LinkByIndex(list[at].Index)
	return l, err == nil, err
}

// AddAddr adds an address to an interface, or keeps an existing one. IPv6 addresses can be used at once, without
// duplicate address detection (RFC 4862), because ours are unique by allocation.
func (c *Conn) AddAddr(index int, p netip.Prefix) error {
	a := &netlink.Addr{IPNet: toIPNet(p)}
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD
	}
	return c.adding(func() error {
		if err := c.h.AddrReplace(ref(index), a); err != nil {
			return fmt.Errorf("cannot add address %s: %w", p, err)
		}
		c.awaitOwn(p.Addr())
		return nil
	}, "addr %s dev %s", p, c.name(index))
}

// localAddrTimeout bounds the wait for an address to become local. After that, requests to it may be slow, but do not
// fail.
const localAddrTimeout = 10 * time.Second

// awaitOwn waits until the kernel treats an IPv6 address as local. The kernel does this with a delay, in a separate
// work item (addrconf_dad_work in net/ipv6/addrconf.c). The delay is long if many processes configure devices. Until
// then, packets to the address go to the link, where the kernel looks for a neighbour for three seconds. Errors and
// timeouts are ignored, because the address itself exists.
func (c *Conn) awaitOwn(a netip.Addr) {
	if !a.Is6() {
		return
	}
	for began := time.Now(); time.Since(began) < localAddrTimeout; time.Sleep(time.Millisecond) {
		if own, err := c.isOwn(a); own || err != nil {
			return
		}
	}
}

// isOwn reports whether packets to an IPv6 address are delivered locally.
func (c *Conn) isOwn(a netip.Addr) (own bool, err error) {
	msg := make([]byte, unix.NLMSG_HDRLEN+unix.SizeofRtMsg)
	msg[unix.NLMSG_HDRLEN], msg[unix.NLMSG_HDRLEN+1] = unix.AF_INET6, 128 // rtm_family, rtm_dst_len
	// The library cannot be used here: it sets RTM_F_LOOKUP_TABLE, which strict checking refuses for IPv6 (EINVAL).
	err = c.ask(AppendAttr(msg, unix.RTA_DST, a.AsSlice()), unix.RTM_GETROUTE, 0, func(body []byte) {
		own = len(body) >= unix.SizeofRtMsg && body[7] == unix.RTN_LOCAL // rtm_type
	})
	if errors.Is(err, unix.ENETUNREACH) || errors.Is(err, unix.EHOSTUNREACH) {
		return false, nil
	}
	return own, err
}

// DelAddr removes an address from an interface. A missing address is not an error.
func (c *Conn) DelAddr(index int, p netip.Prefix) error {
	return c.removing(func() error {
		if err := c.h.AddrDel(ref(index), &netlink.Addr{IPNet: toIPNet(p)}); err != nil && !absent(err) {
			return fmt.Errorf("cannot remove address %s: %w", p, err)
		}
		return nil
	}, "addr %s dev %s", p, c.name(index))
}

func toIPNet(p netip.Prefix) *net.IPNet {
	if !p.IsValid() {
		return nil
	}
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func fromIPNet(n *net.IPNet) (netip.Prefix, bool) {
	if n == nil {
		return netip.Prefix{}, false
	}
	addr, ok := netip.AddrFromSlice(n.IP)
	if !ok {
		return netip.Prefix{}, false
	}
	ones, bits := n.Mask.Size()
	addr = addr.Unmap()
	if addr.Is4() && bits == 128 {
		ones -= 96
	}
	return netip.PrefixFrom(addr, ones), true
}
