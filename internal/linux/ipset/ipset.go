// Package ipset reads the sets of ipset(8). The numbers are those of linux/netfilter/ipset/ip_set.h.
package ipset

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// Header describes a set. It is comparable, and changes with most changes of the entries.
type Header struct {
	Type   string // such as hash:net,port
	Family byte   // NFPROTO_*, or 0 for a set without addresses
	// Netmask is the length of the prefixes that the addresses stand for, or 0. HasBitmask is set for any other mask.
	Netmask    int
	HasBitmask bool
	// Timeout is the default for new entries, or 0.
	Timeout             time.Duration
	Entries, MaxEntries int

	memory, seed uint32
}

// Entry is an element of a set. It has the fields that the set's type names.
type Entry struct {
	Nets   [2]netip.Prefix // the first and the second address or network
	Proto  byte
	Port   uint16
	MAC    [6]byte
	Iface  string
	Member string // of a list:set
	// NoMatch marks an exception. IsLoose is set if Iface is a prefix, or a port of a bridge.
	NoMatch, IsLoose bool
	// Left is the time until it expires, in whole seconds, or 0 if it never does.
	Left time.Duration
}

// Conn reads the sets of one network namespace. Only one goroutine may use it at a time.
type Conn struct{ c *netlink.Conn }

// Open opens a connection to the namespace.
func Open(ns *netns.Handle) (*Conn, error) {
	const largestDatagram = 64 << 10
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: ns.FD(), MessageBufferSize: largestDatagram})
	if err != nil {
		return nil, fmt.Errorf("cannot open nfnetlink: %w", err)
	}
	return &Conn{c}, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.c.Close() }

// Commands, and their attributes.
const (
	cmdList, cmdNameByIndex = 7, 15

	attrProtocol, attrName, attrType, attrFamily, attrFlags, attrData, attrEntries, attrIndex = 1, 2, 3, 5, 6, 7, 8, 11
)

func (c *Conn) ask(command uint16, flags netlink.HeaderFlags, attrs []byte, fn func(attrs []byte)) error {
	const protocol = 7
	body := nl.AppendAttr([]byte{unix.NFPROTO_IPV4, unix.NFNETLINK_V0, 0, 0}, attrProtocol, []byte{protocol})
	replies, err := c.c.Execute(netlink.Message{
		Header: netlink.Header{Type: netlink.HeaderType(unix.NFNL_SUBSYS_IPSET<<8 | command), Flags: netlink.Request | flags},
		Data:   append(body, attrs...),
	})
	for _, r := range replies {
		if len(r.Data) > 4 {
			fn(r.Data[4:])
		}
	}
	return err
}

// Name returns the name of the set to which a rule of iptables refers by an index.
func (c *Conn) Name(index uint16) (name string, err error) {
	request := nl.AppendAttr(nil, attrIndex|unix.NLA_F_NET_BYTEORDER, binary.BigEndian.AppendUint16(nil, index))
	err = c.ask(cmdNameByIndex, 0, request, func(a []byte) { name = unix.ByteSliceToString(nl.Nested(a, attrName)) })
	if err != nil {
		return "", fmt.Errorf("cannot find ipset number %d: %w", index, err)
	}
	return name, nil
}

// Header returns the header of a set. If there is no such set, the error is fs.ErrNotExist.
func (c *Conn) Header(name string) (h Header, err error) {
	const onlyHeader = 1 << 2
	flags := nl.AppendAttr(nil, attrFlags|unix.NLA_F_NET_BYTEORDER, binary.BigEndian.AppendUint32(nil, onlyHeader))
	err = c.list(name, flags, func(a []byte) { h = parseHeader(a) })
	if err == nil && h.Type == "" {
		err = fmt.Errorf("cannot read ipset %s: %w", name, fs.ErrNotExist)
	}
	return h, err
}

// EachEntry calls fn for each entry of a set. If they need several datagrams, as more than 500 may, the kernel
// refuses to swap or destroy the set until it has listed the last.
func (c *Conn) EachEntry(name string, fn func(Entry)) error {
	return c.list(name, nil, func(a []byte) {
		nl.EachAttr(nl.Nested(a, attrEntries), func(_ uint16, entry []byte) { fn(parseEntry(entry)) })
	})
}

func (c *Conn) list(name string, flags []byte, fn func(attrs []byte)) error {
	err := c.ask(cmdList, netlink.Dump, slices.Concat(nl.AppendAttr(nil, attrName, []byte(name+"\x00")), flags), fn)
	if err != nil {
		return fmt.Errorf("cannot read ipset %s: %w", name, err)
	}
	return nil
}

// number reads a big-endian number of any size.
func number(data []byte) (n uint32) {
	for _, b := range data {
		n = n<<8 | uint32(b)
	}
	return n
}

const attrTimeout = 6 // of headers and entries

func parseHeader(attrs []byte) Header {
	const bitmask, seed, maxEntries, netmask, entries, memory = 12, 17, 19, 20, 24, 26
	field := func(typ uint16) uint32 { return number(nl.Nested(attrs, attrData, typ)) }
	return Header{
		Type: unix.ByteSliceToString(nl.Nested(attrs, attrType)), Family: byte(number(nl.Nested(attrs, attrFamily))),
		Netmask: int(field(netmask)), HasBitmask: nl.Nested(attrs, attrData, bitmask) != nil,
		Timeout: time.Duration(field(attrTimeout)) * time.Second, Entries: int(field(entries)), MaxEntries: int(field(maxEntries)),
		memory: field(memory), seed: field(seed),
	}
}

func parseEntry(attrs []byte) (e Entry) {
	const ip, cidr, port, proto, flags, mac, member, ip2, cidr2, iface = 1, 3, 4, 7, 8, 17, 18, 20, 21, 23
	const physdev, noMatch, wildcard = 1 << 1, 1 << 2, 1 << 7
	var addrs [2]netip.Addr
	bits := [2]int{128, 128}
	nl.EachAttr(attrs, func(typ uint16, data []byte) {
		switch typ {
		case ip:
			addrs[0] = parseAddr(data)
		case ip2:
			addrs[1] = parseAddr(data)
		case cidr:
			bits[0] = int(number(data))
		case cidr2:
			bits[1] = int(number(data))
		case port:
			e.Port = uint16(number(data))
		case proto:
			e.Proto = byte(number(data))
		case mac:
			copy(e.MAC[:], data)
		case iface:
			e.Iface = unix.ByteSliceToString(data)
		case member:
			e.Member = unix.ByteSliceToString(data)
		case flags:
			e.NoMatch, e.IsLoose = number(data)&noMatch != 0, number(data)&(physdev|wildcard) != 0
		case attrTimeout:
			e.Left = time.Duration(number(data)) * time.Second
		}
	})
	for i, a := range addrs {
		e.Nets[i] = netip.PrefixFrom(a, min(bits[i], a.BitLen()))
	}
	return e
}

func parseAddr(attrs []byte) (a netip.Addr) {
	nl.EachAttr(attrs, func(_ uint16, data []byte) { a, _ = netip.AddrFromSlice(data) })
	return a
}
