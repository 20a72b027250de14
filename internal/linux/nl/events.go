package nl

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// Event is a kernel event in a namespace that may concern our objects.
type Event struct {
	// NSID is the number of the namespace in the listening one. Here means the listening one itself.
	NSID int
	// Lost means that events were lost. Anything may have changed, in any namespace.
	Lost bool
	// Renumbered means that a namespace has got or lost Number.
	Renumbered bool
	Number     int
	// Table means that one of our nftables tables has changed, and Neighbour that a neighbour or FDB entry has.
	Table, Neighbour bool
	// ForeignTable means that another nftables table has changed.
	ForeignTable bool
	// Added is the permanent neighbour or FDB entry that has been added or replaced, or zero.
	Added Neigh
	// Name is that of the interface or table that changed, and Alias that of the interface.
	Name, Alias string
	// Index is the index of the interface that changed, or of the one with the changed address, route, setting,
	// neighbour or FDB entry. It is 0 if there is none or if it is unknown. Master is its bridge, if known.
	Index, Master int
	// Link means that an interface has changed. Gone means that it no longer exists.
	Link, Gone bool
}

// Here is the NSID of the listening namespace.
const Here = -1

// Listen selects the events of a namespace.
type Listen struct {
	// Peers includes events of namespaces with a number in the listening one: those with the other end of a pair.
	Peers bool
	// Neighbours includes neighbour and FDB entries.
	Neighbours bool
	// ForeignTables includes the nftables tables of other programs.
	ForeignTables bool
}

// Events receives kernel events: either links, addresses, routes, rules, neighbours and settings from rtnetlink(7),
// or changes of nftables tables with the prefix TablePrefix.
type Events struct {
	f   *os.File
	raw interface {
		Read(func(fd uintptr) bool) error
	}
	nft, foreign bool
	buf, oob     []byte
}

// TablePrefix is the prefix of all our tables.
const TablePrefix = "swarmnet_"

// eventBuffer is the requested size of the socket's buffer, in octets. If a burst exceeds it, a full pass is needed.
const eventBuffer = 1 << 20

// ListenLinks receives events of rtnetlink.
func ListenLinks(path string, l Listen) (*Events, error) {
	groups := []int{
		unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE,
		unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF, unix.RTNLGRP_NSID,
	}
	if l.Neighbours {
		groups = append(groups, unix.RTNLGRP_NEIGH)
	}
	return listen(path, unix.NETLINK_ROUTE, l, groups)
}

// ListenTables receives events of nftables.
func ListenTables(path string, l Listen) (*Events, error) {
	return listen(path, unix.NETLINK_NETFILTER, l, []int{unix.NFNLGRP_NFTABLES})
}

func listen(path string, proto int, l Listen, groups []int) (*Events, error) {
	fd := -1
	err := netns.Do(path, func() (err error) {
		fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, proto)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("cannot listen to the kernel: %w", err)
	}
	fail := func(err error) (*Events, error) {
		unix.Close(fd)
		return nil, fmt.Errorf("cannot listen to the kernel: %w", err)
	}
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, eventBuffer) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, eventBuffer) // the kernel may limit it
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fail(err)
	}
	for _, g := range groups {
		if err := unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, g); err != nil {
			return fail(err)
		}
	}
	if l.Peers {
		if err := unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_LISTEN_ALL_NSID, 1); err != nil {
			return fail(err)
		}
	}
	f := os.NewFile(uintptr(fd), "netlink")
	raw, err := f.SyscallConn()
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("cannot listen to the kernel: %w", err)
	}
	return &Events{f: f, raw: raw, nft: proto == unix.NETLINK_NETFILTER, foreign: l.ForeignTables,
		buf: make([]byte, 32<<10), oob: make([]byte, 64)}, nil
}

// Close closes the socket. Next then returns os.ErrClosed.
func (e *Events) Close() error { return e.f.Close() }

// Next waits for events and calls fn for each.
func (e *Events) Next(fn func(Event)) error {
	var n, oobn int
	var rerr error
	err := e.raw.Read(func(fd uintptr) bool {
		n, oobn, _, _, rerr = unix.Recvmsg(int(fd), e.buf, e.oob, 0)
		return !errors.Is(rerr, unix.EAGAIN)
	})
	switch {
	case err != nil:
		return err
	case errors.Is(rerr, unix.ENOBUFS):
		fn(Event{NSID: Here, Lost: true})
		return nil
	case errors.Is(rerr, unix.EINTR):
		return nil
	case rerr != nil:
		return fmt.Errorf("cannot listen to the kernel: %w", rerr)
	}
	nsid := nsidOf(e.oob[:oobn])
	for b := e.buf[:n]; len(b) >= unix.NLMSG_HDRLEN; {
		length := int(binary.NativeEndian.Uint32(b))
		if length < unix.NLMSG_HDRLEN || length > len(b) {
			break
		}
		typ, flags, body := binary.NativeEndian.Uint16(b[4:]), binary.NativeEndian.Uint16(b[6:]), b[unix.NLMSG_HDRLEN:length]
		if e.nft {
			const endOfTransaction = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWGEN
			name := tableOf(body)
			if isOurs := strings.HasPrefix(name, TablePrefix); isOurs || e.foreign && typ != endOfTransaction {
				fn(Event{NSID: nsid, Table: isOurs, ForeignTable: !isOurs, Name: name})
			}
		} else if ev, ok := linkEvent(typ, flags, body); ok {
			ev.NSID = nsid
			fn(ev)
		}
		b = b[min(align(length), len(b)):]
	}
	return nil
}

// nsidOf returns the namespace in the control message (netlink(7), NETLINK_LISTEN_ALL_NSID).
func nsidOf(oob []byte) int {
	list, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return Here
	}
	for _, m := range list {
		if m.Header.Level == unix.SOL_NETLINK && m.Header.Type == unix.NETLINK_LISTEN_ALL_NSID && len(m.Data) >= 4 {
			return int(int32(binary.NativeEndian.Uint32(m.Data)))
		}
	}
	return Here
}

// tableOf returns the table of an nftables message. Its name is the first attribute after struct nfgenmsg.
func tableOf(body []byte) string {
	return unix.ByteSliceToString(Nested(body[min(sizeofNfgenmsg, len(body)):], unix.NFTA_TABLE_NAME))
}

// linkEvent returns false for events that do not concern us: neighbours that the kernel resolves or drops itself, and
// routes of other programs that replace none of ours.
func linkEvent(typ, flags uint16, body []byte) (ev Event, ok bool) {
	switch typ {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		ev.Link = true
		if len(body) >= unix.SizeofIfInfomsg {
			ev.Index = int(int32(binary.NativeEndian.Uint32(body[4:])))
			ev.Gone = typ == unix.RTM_DELLINK && body[0] != unix.AF_BRIDGE // with AF_BRIDGE, only a port has left the bridge
			EachAttr(body[unix.SizeofIfInfomsg:], func(typ uint16, data []byte) {
				switch typ {
				case unix.IFLA_IFALIAS:
					ev.Alias = strings.TrimRight(string(data), "\x00")
				case unix.IFLA_IFNAME:
					ev.Name = strings.TrimRight(string(data), "\x00")
				case unix.IFLA_MASTER:
					ev.Master = number(data)
				}
			})
		}
		return ev, true
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		if len(body) < unix.SizeofRtMsg || body[5] != RouteProtocol {
			return ev, flags&unix.NLM_F_REPLACE != 0 // the event does not name the interface of the replaced route
		}
		ev.Index = numberIn(body, unix.SizeofRtMsg, unix.RTA_OIF)
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		a, _ := parseAddr(body)
		ev.Index = a.Index
		return ev, !a.floating || typ == unix.RTM_DELADDR // each renewal would cause a pass
	case unix.RTM_NEWNETCONF, unix.RTM_DELNETCONF:
		const ifindex = 1 // NETCONFA_IFINDEX; it is negative for "all" and "default"
		ev.Index = max(0, int(int32(numberIn(body, genericHeader, ifindex))))
	case unix.RTM_NEWNEIGH, unix.RTM_DELNEIGH:
		const byItself = unix.NUD_INCOMPLETE | unix.NUD_REACHABLE | unix.NUD_STALE | unix.NUD_DELAY | unix.NUD_PROBE
		if len(body) < unix.SizeofNdMsg || binary.NativeEndian.Uint16(body[8:])&byItself != 0 {
			return ev, false
		}
		ev.Index = int(int32(binary.NativeEndian.Uint32(body[4:])))
		ev.Neighbour, ev.Master = true, numberIn(body, unix.SizeofNdMsg, unix.NDA_MASTER)
		if typ == unix.RTM_NEWNEIGH {
			ev.Added = permanentIn(body)
		}
	case unix.RTM_NEWNSID, unix.RTM_DELNSID:
		ev.Renumbered, ev.Number = true, numberIn(body, genericHeader, unix.NETNSA_NSID)
	}
	return ev, true
}

// genericHeader is the size of a struct rtgenmsg or netconfmsg with its padding.
const genericHeader = 4

// numberIn returns the value of an attribute after a header of some size, or 0.
func numberIn(body []byte, header int, attr uint16) (n int) {
	EachAttr(body[min(header, len(body)):], func(typ uint16, data []byte) {
		if typ == attr {
			n = number(data)
		}
	})
	return n
}

// EnsureNSID assigns a number to another namespace, so that listeners in the connection's namespace receive its
// events.
func (c *Conn) EnsureNSID(of *netns.Handle) error {
	if id, err := c.h.GetNetNsIdByFd(of.FD()); err == nil && id >= 0 {
		return nil
	}
	if err := c.h.SetNetNsIdByFd(of.FD(), -1); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("cannot number a network namespace: %w", err)
	}
	return nil
}

// NSID returns the number of another namespace in the connection's namespace. ok is false if it has none.
func (c *Conn) NSID(path string) (id int, ok bool) {
	h, err := netns.Open(path)
	if err != nil {
		return 0, false
	}
	defer h.Close()
	id, err = c.h.GetNetNsIdByFd(h.FD())
	return id, err == nil && id >= 0
}
