package nl

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/genetlink"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
)

// Link is a network interface.
type Link struct {
	Index int
	Name  string
	Kind  string // "bridge", "vxlan", "veth", …; empty for hardware devices
	MAC   model.MAC
	MTU   int // octets
	Up    bool
	// Running means that packets pass: there is a carrier, and the kernel has noticed it (IFF_RUNNING).
	Running bool
	Master  int // index of its bridge; 0: none
	Alias   string
	VXLAN   *VXLAN // set for VXLAN devices
	// FiltersVLANs is set for a bridge with VLAN filtering. Ours have none.
	FiltersVLANs bool
	// LinkNSID is the number of the namespace with a VXLAN device's socket, or -1. See NSID.
	LinkNSID int
}

// VXLAN has the attributes of a VXLAN device. Our devices neither learn nor flood. They reply to ARP requests and
// neighbour solicitations from their neighbour table (`proxy`).
type VXLAN struct {
	VNI   model.VNI
	Local netip.Addr
	Port  uint16
	Proxy bool
	Learn bool
}

// Links returns the interfaces of the namespace.
func (c *Conn) Links() ([]Link, error) {
	return dump("links", func() ([]Link, error) {
		list, err := c.h.LinkList()
		if err != nil {
			return nil, err
		}
		out := make([]Link, len(list))
		for i, l := range list {
			out[i] = fromLink(l)
		}
		return out, nil
	})
}

// Link returns an interface by its name. ok is false if there is none.
func (c *Conn) Link(name string) (l Link, ok bool, err error) {
	got, err := panics.Value(nil, "reading a link", func() (netlink.Link, error) { return c.h.LinkByName(name) })
	if err != nil {
		if absent(err) {
			return Link{}, false, nil
		}
		return Link{}, false, fmt.Errorf("cannot look up link %s: %w", name, err)
	}
	return fromLink(got), true, nil
}

// AwaitRunning waits until packets pass an interface that has just been set up. The kernel notices a carrier with a
// delay, and drops packets until then. After a second, AwaitRunning returns without an error, because the other end
// may be down.
func (c *Conn) AwaitRunning(index int) error {
	for began := time.Now(); time.Since(began) < time.Second; time.Sleep(time.Millisecond) {
		l, err := c.linkAt(index)
		if err != nil {
			return wrapLink("look up", index, err)
		}
		if l.Attrs().RawFlags&unix.IFF_RUNNING != 0 {
			return nil
		}
	}
	return nil
}

// LinkByIndex returns an interface by its index.
func (c *Conn) LinkByIndex(index int) (Link, error) {
	l, err := c.linkAt(index)
	if err != nil {
		return Link{}, fmt.Errorf("cannot look up link %d: %w", index, err)
	}
	return fromLink(l), nil
}

func (c *Conn) linkAt(index int) (netlink.Link, error) {
	return panics.Value(nil, "reading a link", func() (netlink.Link, error) { return c.h.LinkByIndex(index) })
}

func fromLink(l netlink.Link) Link {
	a := l.Attrs()
	out := Link{
		Index: a.Index, Name: a.Name, Kind: l.Type(), MTU: a.MTU, Master: a.MasterIndex, Alias: a.Alias,
		Up: a.Flags&net.FlagUp != 0, Running: a.RawFlags&unix.IFF_RUNNING != 0, LinkNSID: a.NetNsID,
	}
	if out.Kind == "device" {
		out.Kind = ""
	}
	if len(a.HardwareAddr) == 6 {
		out.MAC = model.MAC(a.HardwareAddr)
	}
	if b, ok := l.(*netlink.Bridge); ok {
		out.FiltersVLANs = b.VlanFiltering != nil && *b.VlanFiltering
	}
	if v, ok := l.(*netlink.Vxlan); ok {
		local, _ := netip.AddrFromSlice(v.SrcAddr)
		out.VXLAN = &VXLAN{VNI: model.VNI(v.VxlanId), Local: local.Unmap(), Port: uint16(v.Port), Proxy: v.Proxy, Learn: v.Learning}
	}
	return out
}

// AddBridge creates a bridge with a fixed MAC. It is down. Spanning tree is off, because our bridges have no loops.
func (c *Conn) AddBridge(name string, mac model.MAC, mtu int) error {
	off := false
	b := &netlink.Bridge{LinkAttrs: attrs(name, mac, mtu), MulticastSnooping: &off}
	return c.add(b)
}

// AddVXLAN creates a VXLAN device in the namespace into. The device is down. Its UDP socket stays in the connection's
// namespace, the underlay. The device is created there in one step, so an interruption cannot leave it in the wrong
// namespace. It drops packets without an FDB entry.
func (c *Conn) AddVXLAN(name string, mtu int, v VXLAN, into *netns.Handle) error {
	a := attrs(name, model.MAC{}, mtu)
	a.Namespace = netlink.NsFd(into.FD())
	return c.add(&netlink.Vxlan{
		LinkAttrs: a, VxlanId: int(v.VNI), SrcAddr: v.Local.AsSlice(), Port: int(v.Port), Learning: v.Learn, Proxy: v.Proxy,
	})
}

// HasWireGuard reports whether the kernel has WireGuard. The kernel loads its module if necessary.
func HasWireGuard() bool {
	c, err := genetlink.Dial(nil) // netlink.GenlFamilyGet reads past the end of its header
	if err != nil {
		return false
	}
	defer c.Close()
	_, err = c.GetFamily("wireguard")
	return err == nil
}

// AddWireGuard creates a WireGuard device in the namespace into. Its UDP socket stays in the connection's namespace.
func (c *Conn) AddWireGuard(name string, mtu int, into *netns.Handle) error {
	a := attrs(name, model.MAC{}, mtu)
	a.Namespace = netlink.NsFd(into.FD())
	return c.add(&netlink.Wireguard{LinkAttrs: a})
}

// Veth is one end of a pair.
type Veth struct {
	Name string
	MAC  model.MAC     // zero: the kernel chooses
	NS   *netns.Handle // nil: the namespace of the connection
}

// AddVeth creates a pair of connected interfaces, which are down. a.NS must be nil, because the first one is in the
// connection's namespace.
func (c *Conn) AddVeth(mtu int, a, b Veth) error {
	v := &netlink.Veth{LinkAttrs: attrs(a.Name, a.MAC, mtu), PeerName: b.Name, PeerMTU: uint32(mtu)}
	if !b.MAC.IsZero() {
		v.PeerHardwareAddr = net.HardwareAddr(b.MAC[:])
	}
	if b.NS != nil {
		v.PeerNamespace = netlink.NsFd(b.NS.FD())
	}
	return c.add(v)
}

func attrs(name string, mac model.MAC, mtu int) netlink.LinkAttrs {
	a := netlink.NewLinkAttrs()
	a.Name, a.MTU = name, mtu
	if !mac.IsZero() {
		a.HardwareAddr = net.HardwareAddr(mac[:])
	}
	return a
}

func (c *Conn) add(l netlink.Link) error {
	return c.adding(func() error { return c.linkAdd(l) }, "link %s type %s", l.Attrs().Name, l.Type())
}

func (c *Conn) linkAdd(l netlink.Link) error {
	if err := c.h.LinkAdd(l); err != nil {
		if errors.Is(err, unix.EOPNOTSUPP) {
			return fmt.Errorf("cannot make %s %s: %w: this kernel lacks it, load its module", l.Type(), l.Attrs().Name, err)
		}
		if v, ok := l.(*netlink.Vxlan); ok && errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("cannot make vxlan %s: VNI %d on UDP port %d is used by another device of this host: %w: remove it, or choose another --data-path-port", v.Name, v.VxlanId, v.Port, err)
		}
		return fmt.Errorf("cannot make %s %s: %w", l.Type(), l.Attrs().Name, err)
	}
	return nil
}

// DelLink removes an interface. A missing interface is not an error.
func (c *Conn) DelLink(name string) error {
	l, ok, err := c.Link(name)
	if err != nil || !ok {
		return err
	}
	return c.removing(func() error {
		if err := c.h.LinkDel(ref(l.Index)); err != nil && !absent(err) {
			return fmt.Errorf("cannot remove link %s: %w", name, err)
		}
		return nil
	}, "link %s", name)
}

// ref identifies an interface by its index only.
func ref(index int) netlink.Link {
	return &netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: index}}
}

// setLink changes an interface. The format describes the change in the syntax of ip-link(8).
func (c *Conn) setLink(index int, act func() error, format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	return c.adding(func() error {
		if err := act(); err != nil {
			return fmt.Errorf("cannot set link %d %s: %w", index, what, err)
		}
		return nil
	}, "link %s %s", c.name(index), what)
}

// SetUp brings an interface up.
func (c *Conn) SetUp(index int) error {
	return c.setLink(index, func() error { return c.h.LinkSetUp(ref(index)) }, "up")
}

// SetMTU sets an interface's MTU in octets.
func (c *Conn) SetMTU(index, mtu int) error {
	return c.setLink(index, func() error { return c.h.LinkSetMTU(ref(index), mtu) }, "mtu %d", mtu)
}

// SetSegments sets the maximum number of segments in a packet that leaves an interface and is segmented later
// (generic segmentation offload).
func (c *Conn) SetSegments(index, segments int) error {
	return c.setLink(index, func() error { return c.h.LinkSetGSOMaxSegs(ref(index), segments) }, "gso_max_segs %d", segments)
}

// SetMAC sets an interface's Ethernet address.
func (c *Conn) SetMAC(index int, mac model.MAC) error {
	return c.setLink(index, func() error { return c.h.LinkSetHardwareAddr(ref(index), mac[:]) }, "address %s", mac)
}

// SetMaster makes an interface a port of a bridge. If bridge is 0, it is removed from its bridge.
func (c *Conn) SetMaster(index, bridge int) error {
	return c.setLink(index, func() error { return c.h.LinkSetMasterByIndex(ref(index), bridge) }, "master %s", c.name(bridge))
}

// FilterVLANs enables or disables VLAN filtering of a bridge. It identifies the bridge by its name only. If the
// library sent both name and index, kernels before 6.2 would treat this as a renaming, and refuse it for an interface
// that is up (EBUSY, dev_change_name in net/core/dev.c).
func (c *Conn) FilterVLANs(bridge Link, on bool) error {
	word := map[bool]string{false: "0", true: "1"}[on]
	b := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs()}
	b.Name = bridge.Name
	return c.setLink(bridge.Index, func() error { return c.h.BridgeSetVlanFiltering(b, on) }, "type bridge vlan_filtering %s", word)
}

// SetAlias sets the ifalias of an interface, which marks its owner.
func (c *Conn) SetAlias(index int, alias string) error {
	return c.setLink(index, func() error { return c.h.LinkSetAlias(ref(index), alias) }, "alias %q", alias)
}

// Rename renames an interface. It must be down.
func (c *Conn) Rename(index int, name string) error {
	return c.setLink(index, func() error { return c.h.LinkSetName(ref(index), name) }, "name %s", name)
}

// SetPortLearning enables or disables the learning of addresses on a bridge port.
func (c *Conn) SetPortLearning(index int, on bool) error {
	word := map[bool]string{false: "off", true: "on"}[on]
	return c.setLink(index, func() error { return c.h.LinkSetLearning(ref(index), on) }, "type bridge_slave learning %s", word)
}

// DelLinksIf removes the links that match. It stops at the first error.
func (c *Conn) DelLinksIf(match func(Link) bool) error {
	links, err := c.Links()
	if err != nil {
		return err
	}
	for _, l := range links {
		if match(l) {
			if err := c.DelLink(l.Name); err != nil {
				return err
			}
		}
	}
	return nil
}
