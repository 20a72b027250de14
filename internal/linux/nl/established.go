package nl

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Socket has the ends of a TCP connection.
type Socket struct{ Local, Remote netip.AddrPort }

// tcpSockets returns the TCP sockets of the namespace, of both families.
func (c *Conn) tcpSockets() (all []*netlink.Socket, err error) {
	h, err := netlink.NewHandleAt(vnetns.NsHandle(c.ns.FD()), unix.NETLINK_INET_DIAG)
	if err != nil {
		return nil, fmt.Errorf("cannot list sockets: %w", err)
	}
	defer h.Close()
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		list, lerr := h.SocketDiagTCP(family)
		all, err = append(all, list...), errors.Join(err, lerr)
	}
	return all, err
}

func endsOf(s *netlink.Socket) Socket {
	end := func(ip []byte, port uint16) netip.AddrPort {
		a, _ := netip.AddrFromSlice(ip)
		return netip.AddrPortFrom(a.Unmap(), port)
	}
	return Socket{end(s.ID.Source, s.ID.SourcePort), end(s.ID.Destination, s.ID.DestinationPort)}
}

// OpenSockets returns the TCP sockets of the namespace that still expect data.
func (c *Conn) OpenSockets() (out []Socket, err error) {
	all, err := c.tcpSockets()
	for _, s := range all {
		switch s.State {
		case netlink.TCP_ESTABLISHED, netlink.TCP_FIN_WAIT1, netlink.TCP_FIN_WAIT2:
			out = append(out, endsOf(s))
		}
	}
	return out, err
}

// Sending reports whether a closed TCP socket of the namespace has data that its peer has not acknowledged.
func (c *Conn) Sending() (bool, error) {
	all, err := c.tcpSockets()
	return slices.ContainsFunc(all, func(s *netlink.Socket) bool {
		closed := s.State == netlink.TCP_FIN_WAIT1 || s.State == netlink.TCP_CLOSING || s.State == netlink.TCP_LAST_ACK
		return closed && s.WQueue > 1 // the FIN counts as one byte
	}), err
}

// EstablishedFlows returns the conntrack entries of established TCP connections for which match returns true.
func (c *Conn) EstablishedFlows(match func(Flow) bool) (out []Flow, err error) {
	r, err := openRaw(c.ns, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("cannot open conntrack: %w", err)
	}
	defer func() { go r.close() }() // see DeleteFlows
	found, err := r.dumpFlows(func(f Flow) bool { return f.Established && match(f) })
	for _, entry := range found {
		out = append(out, parseFlow(entry[sizeofNfgenmsg:]))
	}
	return out, err
}

// Nested returns the data of the attribute at a path of types, or nil.
func Nested(attrs []byte, path ...uint16) []byte {
	for _, want := range path {
		outer := attrs
		attrs = nil
		EachAttr(outer, func(typ uint16, data []byte) {
			if typ == want {
				attrs = data
			}
		})
	}
	return attrs
}
