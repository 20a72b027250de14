package nl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/model"
)

// macvlanModes are the modes of macvlan devices (ip-link(8)) that are useful for sandboxes.
var macvlanModes = map[string]netlink.MacvlanMode{
	"bridge":   netlink.MACVLAN_MODE_BRIDGE,
	"vepa":     netlink.MACVLAN_MODE_VEPA,
	"private":  netlink.MACVLAN_MODE_PRIVATE,
	"passthru": netlink.MACVLAN_MODE_PASSTHRU,
}

// MacvlanModes returns the names of the modes, in order.
func MacvlanModes() []string {
	return slices.Sorted(maps.Keys(macvlanModes))
}

// LANAlias is the alias of the interfaces on macvlan networks of the cluster.
const LANAlias = "swarmnet lan"

// Macvlan is a device with its own MAC address on the network of another device.
type Macvlan struct {
	Name   string
	Parent int    // index, in the connection's namespace
	Mode   string // one of MacvlanModes; empty: bridge
	MAC    model.MAC
	MTU    int // octets; 0: the MTU of the parent
}

// AddMacvlan creates a macvlan device in the namespace into. The device is down. It is created in one step, so an
// interruption cannot leave it in the wrong namespace.
func (c *Conn) AddMacvlan(m Macvlan, into *netns.Handle) error {
	if m.Mode == "" {
		m.Mode = "bridge"
	}
	mode, ok := macvlanModes[m.Mode]
	if !ok {
		return fmt.Errorf("%q is not a macvlan mode: one of %s", m.Mode, strings.Join(MacvlanModes(), ", "))
	}
	a := attrs(m.Name, m.MAC, m.MTU)
	a.ParentIndex = m.Parent
	a.Namespace = netlink.NsFd(into.FD())
	return c.add(&netlink.Macvlan{LinkAttrs: a, Mode: mode})
}

// AddVLAN creates an IEEE 802.1Q device for a VLAN (1 to 4094) of its parent. The device is down.
func (c *Conn) AddVLAN(name string, parent, id int) error {
	a := attrs(name, model.MAC{}, 0)
	a.ParentIndex = parent
	err := c.add(&netlink.Vlan{LinkAttrs: a, VlanId: id, VlanProtocol: netlink.VLAN_PROTOCOL_8021Q})
	if errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("VLAN %d of the parent has a device of another name already: use that as parent: %w", id, err)
	}
	return err
}
