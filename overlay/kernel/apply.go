package kernel

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
)

// applyOps applies ops in their order. Neighbour and FDB entries are sent in batches, because there may be many.
func (c *conns) applyOps(ops []overlay.Op) error {
	index := map[string]int{}
	linkIndex := func(name string) (int, error) {
		if i, ok := index[name]; ok {
			return i, nil
		}
		l, ok, err := c.fabric.Link(name)
		if err != nil {
			return 0, err
		}
		if !ok {
			return 0, fmt.Errorf("link %s is not there", name)
		}
		index[name] = l.Index
		return l.Index, nil
	}
	var batch []nl.Neigh
	for i, op := range ops {
		switch op.Kind {
		case overlay.KindDevices:
			if err := c.applyDevices(op); err != nil {
				return err
			}
			clear(index) // devices that were created again have new indices
		case overlay.KindHostRoute:
			if err := c.applyHostRoute(op); err != nil {
				return err
			}
		case overlay.KindAddr, overlay.KindRoute:
			br, err := linkIndex(overlay.BridgeName(op.VNI))
			if err != nil {
				return err
			}
			if err := c.applyAddr(op, br); err != nil {
				return err
			}
		default: // a neighbour or FDB entry
			name := overlay.VXLANName(op.VNI)
			if op.Kind == overlay.KindNeighbour {
				name = overlay.BridgeName(op.VNI)
			}
			dev, err := linkIndex(name)
			if err != nil {
				return err
			}
			batch = append(batch, nl.Neigh{Index: dev, MAC: op.MAC, Addr: op.Addr, VTEP: op.VTEP})
		}
		endsBatch := i == len(ops)-1 || ops[i+1].Remove != op.Remove || ops[i+1].Kind != op.Kind
		if len(batch) > 0 && endsBatch {
			set := c.fabric.SetNeighs
			if op.Remove {
				set = c.fabric.DelNeighs
			} else {
				c.written.add(batch) // so that the kernel's events for them are ignored
			}
			if err := set(batch); err != nil {
				return err
			}
			batch = batch[:0]
		}
	}
	return nil
}

// announceMoves sends the new MAC of moved addresses to the members of networks on this node, by ARP or neighbour
// advertisement. d has their networks.
func (c *conns) announceMoves(d overlay.Desired, moved []overlay.Object) error {
	type linkKey struct {
		vni     swarmnet.VNI
		byPorts bool
	}
	var list []nl.Neigh
	links := map[linkKey][]int{}
	for _, o := range moved {
		// With multicast, the VXLAN device would pass a neighbour advertisement on to all nodes, though no ARP.
		// So advertisements are sent to each sandbox's port instead of the bridge.
		floods := func(n overlay.Network) bool { return n.VNI == o.VNI && n.Multicast }
		byPorts := o.Addr.Is6() && slices.ContainsFunc(d.Networks, floods)
		key := linkKey{o.VNI, byPorts}
		if _, known := links[key]; !known {
			var err error
			if links[key], err = c.linksToMembers(key.vni, key.byPorts); err != nil {
				return err
			}
		}
		for _, index := range links[key] {
			list = append(list, nl.Neigh{Index: index, MAC: o.MAC, Addr: o.Addr})
		}
	}
	return c.fabric.Announce(list)
}

// linksToMembers returns the index of a network's bridge, or with byPorts those of its ports for sandboxes.
func (c *conns) linksToMembers(vni swarmnet.VNI, byPorts bool) (out []int, err error) {
	bridge, ok, err := c.fabric.Link(overlay.BridgeName(vni))
	if err != nil || !ok {
		return nil, err
	}
	if !byPorts {
		return []int{bridge.Index}, nil
	}
	links, err := c.fabric.Links()
	for _, l := range links {
		if l.Master == bridge.Index && l.VXLAN == nil {
			out = append(out, l.Index)
		}
	}
	return out, err
}

// applyAddr adds or removes an address of a bridge, or the route to its subnet. The kernel creates that route
// together with the address, but does not restore it if it is deleted. So we manage it, too.
func (c *conns) applyAddr(op overlay.Op, br int) error {
	switch {
	case op.Kind == overlay.KindRoute && op.Remove:
		return c.fabric.DelRoute(nl.Route{Dst: op.Prefix, Index: br})
	case op.Kind == overlay.KindRoute:
		return c.fabric.ReplaceRoute(nl.Route{Dst: op.Prefix, Index: br})
	case op.Remove:
		return c.fabric.DelAddr(br, op.Prefix)
	}
	return c.fabric.AddAddr(br, op.Prefix)
}

func (c *conns) applyDevices(op overlay.Op) error {
	br, vx := overlay.BridgeName(op.VNI), overlay.VXLANName(op.VNI)
	if op.Remove {
		if err := c.fabric.DelLink(vx); err != nil {
			return err
		}
		return c.fabric.DelLink(br)
	}
	bridge, err := c.ensureBridge(br, op.Object)
	if err != nil || op.VNI.Local() { // a node-local network has no VXLAN device
		return err
	}
	return c.ensureVXLAN(vx, bridge, op.Object)
}

func (c *conns) ensureBridge(name string, o overlay.Object) (nl.Link, error) {
	l, ok, err := c.fabric.Link(name)
	if err != nil {
		return nl.Link{}, err
	}
	if ok && l.Kind != "bridge" {
		if err := c.fabric.DelLink(name); err != nil {
			return nl.Link{}, err
		}
		ok = false
	}
	if !ok {
		if err := c.fabric.AddBridge(name, o.MAC, o.MTU); err != nil {
			return nl.Link{}, err
		}
		if l, _, err = c.fabric.Link(name); err != nil {
			return nl.Link{}, err
		}
	}
	if l.MAC != o.MAC {
		if err := c.fabric.SetMAC(l.Index, o.MAC); err != nil {
			return nl.Link{}, err
		}
	}
	if l.MTU != o.MTU {
		if err := c.fabric.SetMTU(l.Index, o.MTU); err != nil {
			return nl.Link{}, err
		}
	}
	if l.FiltersVLANs {
		if err := c.fabric.FilterVLANs(l, false); err != nil {
			return nl.Link{}, err
		}
	}
	return l, c.fabric.SetUp(l.Index)
}

func (c *conns) ensureVXLAN(name string, bridge nl.Link, o overlay.Object) error {
	want := nl.VXLAN{VNI: o.VNI, Local: o.VTEP, Port: o.Port, Proxy: true}
	l, ok, err := c.fabric.Link(name)
	if err != nil {
		return err
	}
	// An encrypted network's device must have its UDP socket in the tunnel's namespace, and no other may.
	if ok && (l.VXLAN == nil || *l.VXLAN != want || c.hasSocketInTunnelFunc()(l) != o.Encrypted) {
		if err := c.fabric.DelLink(name); err != nil {
			return err
		}
		ok = false
	}
	if !ok {
		if l, err = c.createVXLAN(name, o, want); err != nil {
			return err
		}
	}
	if l.MTU != o.MTU {
		if err := c.fabric.SetMTU(l.Index, o.MTU); err != nil {
			return err
		}
	}
	if l.Master != bridge.Index {
		if err := c.fabric.SetMaster(l.Index, bridge.Index); err != nil {
			return err
		}
	}
	// Flood is about unicast frames for unknown MACs. With multicast, the device would copy those to every node.
	if err := c.fabric.SetPort(l.Index, nl.Port{Flood: !o.Multicast, Isolated: o.Isolated}); err != nil {
		return err
	}
	return c.fabric.SetUp(l.Index)
}

// createVXLAN creates the device in the fabric. Its UDP socket is in the host's namespace, or for an encrypted network
// in the tunnel's.
func (c *conns) createVXLAN(name string, o overlay.Object, want nl.VXLAN) (nl.Link, error) {
	underlay := c.host
	if o.Encrypted {
		var err error
		if underlay, err = nl.Open(c.cryptPath); err != nil {
			return nl.Link{}, err
		}
		defer underlay.Close()
	}
	if err := underlay.AddVXLAN(name, o.MTU, want, c.fabric.NS()); err != nil {
		return nl.Link{}, err
	}
	l, ok, err := c.fabric.Link(name)
	if err == nil && !ok {
		err = fmt.Errorf("VXLAN device %s, just made, is gone", name)
	}
	return l, err
}
