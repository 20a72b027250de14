package nl

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// floatingMetric marks floating addresses. They have no route, so it has no other effect. Labels exist only for IPv4,
// and IFA_PROTO only from Linux 5.18 on.
const floatingMetric = 7777

// FloatingAddrs returns the floating addresses that the namespace has. Addrs and LinkAddrs leave them out, because they
// are not the host's own.
func (c *Conn) FloatingAddrs() ([]Addr, error) {
	all, err := c.allAddrs(0)
	return slices.DeleteFunc(all, func(a Addr) bool { return !a.floating }), err
}

// SetFloating adds a floating address to an interface, or renews its lifetime. It gets no route, and an IPv6 address is
// deprecated from the start. So the host does not choose it as a source.
func (c *Conn) SetFloating(index int, a netip.Addr, lifetime time.Duration) error {
	family, flags, valid := byte(unix.AF_INET), uint32(unix.IFA_F_NOPREFIXROUTE), uint32(lifetime.Seconds())
	preferred := valid
	if a.Is6() {
		family, flags, preferred = unix.AF_INET6, flags|unix.IFA_F_NODAD, 0
	}
	u32 := binary.NativeEndian.AppendUint32
	msg := u32(append(make([]byte, unix.NLMSG_HDRLEN), family, byte(a.BitLen()), 0, 0), uint32(index))
	msg = AppendAttr(msg, unix.IFA_LOCAL, a.AsSlice())
	msg = AppendAttr(msg, unix.IFA_FLAGS, u32(nil, flags))
	msg = AppendAttr(msg, unix.IFA_RT_PRIORITY, u32(nil, floatingMetric))
	msg = AppendAttr(msg, unix.IFA_CACHEINFO, append(u32(u32(nil, preferred), valid), make([]byte, 8)...))
	return c.adding(func() error {
		if err := c.request(msg, unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE); err != nil {
			return fmt.Errorf("cannot add address %s: %w", a, err)
		}
		c.awaitOwn(a)
		return nil
	}, "addr %s dev %s", netip.PrefixFrom(a, a.BitLen()), c.name(index))
}

// Received returns the number of packets that an interface has received. It leaves out multicast, which a switch also
// sends on a port that forwards nothing.
func (c *Conn) Received(index int) (uint64, error) {
	l, err := c.linkAt(index)
	if err != nil || l.Attrs().Statistics == nil {
		return 0, err
	}
	return l.Attrs().Statistics.RxPackets - l.Attrs().Statistics.Multicast, nil
}
