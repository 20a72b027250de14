package nl

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// Neigh is a neighbour entry (an address and its MAC) or an FDB entry (a MAC and its location).
type Neigh struct {
	Index int // index of the interface
	MAC   model.MAC
	// Addr is the address of the neighbour. It is zero for an FDB entry.
	Addr netip.Addr
	// VTEP is the remote address in an FDB entry of a VXLAN device. It is zero for an entry of a bridge.
	VTEP netip.Addr
}

// FDB reports whether n is an FDB entry.
func (n Neigh) FDB() bool { return !n.Addr.IsValid() }

// String returns the entry in the syntax of bridge(8) or ip-neighbour(8), without its interface.
func (n Neigh) String() string {
	switch {
	case !n.FDB():
		return n.Addr.String() + " lladdr " + n.MAC.String()
	case n.VTEP.IsValid():
		return n.MAC.String() + " dst " + n.VTEP.String() + " self"
	}
	return n.MAC.String() + " master"
}

func (n Neigh) words() string {
	if n.FDB() {
		return "fdb " + n.String()
	}
	return "neigh " + n.String()
}

// Neighs returns the permanent neighbour entries of an interface, for both families. Index 0 means all interfaces.
func (c *Conn) Neighs(index int) ([]Neigh, error) {
	return dump("neighbours", func() ([]Neigh, error) {
		var out []Neigh
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			err := c.dumpNeigh(family, index, func(e entry) {
				if n, ok := e.neighbour(); ok {
					out = append(out, n)
				}
			})
			if err != nil {
				return nil, err
			}
		}
		return out, nil
	})
}

// HasNeigh reports whether a permanent neighbour entry exists. It is much cheaper than Neighs, for which the kernel
// goes through the entries of all namespaces.
func (c *Conn) HasNeigh(n Neigh) (has bool, err error) {
	msg := make([]byte, unix.NLMSG_HDRLEN+unix.SizeofNdMsg)
	msg[unix.NLMSG_HDRLEN] = unix.AF_INET
	if n.Addr.Is6() {
		msg[unix.NLMSG_HDRLEN] = unix.AF_INET6
	}
	binary.NativeEndian.PutUint32(msg[unix.NLMSG_HDRLEN+4:], uint32(n.Index))
	msg = AppendAttr(msg, unix.NDA_DST, n.Addr.AsSlice())
	seq := c.seq
	c.seq++
	putHeader(msg, unix.RTM_GETNEIGH, unix.NLM_F_REQUEST, seq)
	if err := c.sendRaw(msg); err != nil {
		return false, err
	}
	err = c.raw.receive(func(a answer) (bool, error) {
		if a.seq == seq && a.typ == unix.NLMSG_ERROR {
			return true, a.errno()
		}
		has = permanentIn(a.body) == n
		return a.seq == seq, nil
	})
	switch {
	case err == nil:
		return has, nil
	case absent(err):
		return false, nil
	}
	all, err := c.Neighs(n.Index) // kernels before 5.0 can only dump
	return slices.Contains(all, n), err
}

// FDB returns the permanent FDB entries of an interface: those of a VXLAN device, which have a VTEP, and those that
// its bridge has for it. Index 0 means all interfaces.
func (c *Conn) FDB(index int) ([]Neigh, error) {
	return dump("forwarding entries", func() ([]Neigh, error) {
		var out []Neigh
		err := c.dumpNeigh(unix.AF_BRIDGE, index, func(e entry) {
			// Kernels with VLAN filtering repeat each entry for the default VLAN.
			if n, ok := e.forwarding(); ok && e.vlan == 0 {
				out = append(out, n)
			}
		})
		return out, err
	})
}

// entry has the fields of a struct ndmsg and its attributes that we use.
type entry struct {
	index, master int
	state, vlan   uint16
	flags         uint8
	addr          netip.Addr
	mac           model.MAC
}

// neighbour converts an entry of the families AF_INET and AF_INET6. ok is false if it is not permanent.
func (e entry) neighbour() (_ Neigh, ok bool) {
	return Neigh{Index: e.index, MAC: e.mac, Addr: e.addr}, e.addr.IsValid() && e.state&unix.NUD_PERMANENT != 0
}

// forwarding converts an entry of the family AF_BRIDGE. ok is false if it is not permanent, or if it is the address of
// the device itself.
func (e entry) forwarding() (_ Neigh, ok bool) {
	permanent := e.state&(unix.NUD_PERMANENT|unix.NUD_NOARP) != 0
	ofBridge := e.flags&unix.NTF_SELF == 0 && (e.master != 0 || e.flags&unix.NTF_MASTER != 0)
	return Neigh{Index: e.index, MAC: e.mac, VTEP: e.addr}, permanent && (ofBridge || e.addr.IsValid())
}

// permanentIn returns the permanent entry in a message of any family, or zero.
func permanentIn(body []byte) Neigh {
	e, parsed := parseEntry(body)
	if !parsed {
		return Neigh{}
	}
	convert := e.neighbour
	if body[0] == unix.AF_BRIDGE {
		convert = e.forwarding
	}
	if n, ok := convert(); ok {
		return n
	}
	return Neigh{}
}

// dumpNeigh calls fn for each entry of an interface that has a MAC.
func (c *Conn) dumpNeigh(family byte, index int, fn func(entry)) error {
	msg := make([]byte, unix.NLMSG_HDRLEN+unix.SizeofNdMsg)
	msg[unix.NLMSG_HDRLEN] = family
	if family == unix.AF_BRIDGE {
		binary.NativeEndian.PutUint32(msg[unix.NLMSG_HDRLEN+4:], uint32(index))
	} else if index != 0 {
		// Neighbour dumps are filtered by an attribute. Their header must be zero.
		msg = AppendAttr(msg, unix.NDA_IFINDEX, binary.NativeEndian.AppendUint32(nil, uint32(index)))
	}
	return c.dumpRaw(msg, unix.RTM_GETNEIGH, func(body []byte) {
		if e, ok := parseEntry(body); ok && (index == 0 || e.index == index) {
			fn(e)
		}
	})
}

// parseEntry parses a struct ndmsg and its attributes. ok is false if the entry has no MAC.
func parseEntry(b []byte) (e entry, ok bool) {
	if len(b) < unix.SizeofNdMsg {
		return e, false
	}
	e.index, e.state, e.flags = int(binary.NativeEndian.Uint32(b[4:])), binary.NativeEndian.Uint16(b[8:]), b[10]
	for b = b[unix.SizeofNdMsg:]; len(b) >= 4; {
		length := int(binary.NativeEndian.Uint16(b))
		if length < 4 || length > len(b) {
			return e, false
		}
		data := b[4:length]
		switch binary.NativeEndian.Uint16(b[2:]) {
		case unix.NDA_DST:
			if a, is := netip.AddrFromSlice(data); is {
				e.addr = a.Unmap()
			}
		case unix.NDA_LLADDR:
			ok = len(data) == len(e.mac)
			if ok {
				e.mac = model.MAC(data)
			}
		case unix.NDA_VLAN:
			if len(data) == 2 {
				e.vlan = binary.NativeEndian.Uint16(data)
			}
		case unix.NDA_MASTER:
			if len(data) == 4 {
				e.master = int(binary.NativeEndian.Uint32(data))
			}
		}
		b = b[min(align(length), len(b)):]
	}
	return e, ok
}
