package kernel

import (
	"errors"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
)

// networkDevices are the existing devices of a network. A node-local network only has a bridge.
type networkDevices struct {
	local               bool
	bridge, vxlan       nl.Link
	hasBridge, hasVXLAN bool
	port                nl.Port // of the VXLAN device
}

// isComplete reports whether all devices exist, are up and connected, and have the settings that applyDevices gives
// them. We write all entries ourselves, so the VXLAN device learns none, and answers ARP as a proxy.
func (d networkDevices) isComplete() bool {
	bridgeOK := d.hasBridge && d.bridge.Kind == "bridge" && d.bridge.Up && !d.bridge.FiltersVLANs
	if d.local {
		return bridgeOK
	}
	if !bridgeOK || !d.hasVXLAN || d.vxlan.VXLAN == nil {
		return false
	}
	connected := d.vxlan.Up && d.vxlan.Master == d.bridge.Index && d.vxlan.MTU == d.bridge.MTU
	learns := d.port.Learning || d.vxlan.VXLAN.Learn
	return connected && !learns && d.vxlan.VXLAN.Proxy
}

// strayObjects are objects that look like ours, by name or route protocol, but belong to no network.
type strayObjects struct {
	links  []string   // in the fabric
	routes []nl.Route // on the host
	// missingMarkers belong to host routes that have none, such as those of an older release.
	missingMarkers []nl.Route
}

func (s strayObjects) isEmpty() bool { return len(s.links)+len(s.routes)+len(s.missingMarkers) == 0 }

func (c *conns) repairStrays(s strayObjects) error {
	for _, name := range s.links {
		if err := c.fabric.DelLink(name); err != nil {
			return err
		}
	}
	for _, r := range s.routes {
		if err := c.host.DelRoute(r); err != nil {
			return err
		}
	}
	for _, r := range s.missingMarkers {
		if err := c.host.ReplaceRoute(r); err != nil {
			return err
		}
	}
	return nil
}

// findDevices returns the bridges and VXLAN devices of the fabric by VNI. strays are devices with our prefix but
// without a valid VNI.
func findDevices(links []nl.Link) (found map[swarmnet.VNI]networkDevices, strays []string) {
	found = map[swarmnet.VNI]networkDevices{}
	for _, l := range links {
		prefix, text, ok := strings.Cut(l.Name, "-")
		hasOurPrefix := prefix == "br" || prefix == "vx"
		if !ok || !hasOurPrefix {
			continue
		}
		number, err := strconv.ParseUint(text, 10, 32)
		vni := swarmnet.VNI(number)
		isLocalVXLAN := vni.Local() && prefix == "vx" // a node-local network has none
		if err != nil || isLocalVXLAN {
			strays = append(strays, l.Name)
			continue
		}
		d := found[vni]
		d.local = vni.Local()
		if prefix == "br" {
			d.bridge, d.hasBridge = l, true
		} else {
			d.vxlan, d.hasVXLAN = l, true
		}
		found[vni] = d
	}
	return found, strays
}

// deviceDumps has objects of the fabric by the index of their device.
type deviceDumps struct {
	addrs       map[int][]nl.Addr
	routes      map[int][]nl.Route
	neighs, fdb map[int][]nl.Neigh
}

// Arguments that select what a dump reads.
const (
	allDevices, mainTable   = 0, 0
	withBridges, withVXLANs = true, true
)

// read adds the objects of a device, with one dump for each kind. Index 0 means all devices. It always reads
// neighbours. bridges adds addresses and routes, and vxlans adds FDB entries.
func (r *deviceDumps) read(c *nl.Conn, index int, bridges, vxlans bool) error {
	neighs, err := c.Neighs(index)
	addByIndex(&r.neighs, neighs, func(n nl.Neigh) int { return n.Index })
	if bridges {
		addrs, err1 := c.LinkAddrs(index)
		routes, err2 := c.RoutesOf(mainTable, index)
		addByIndex(&r.addrs, addrs, func(a nl.Addr) int { return a.Index })
		addByIndex(&r.routes, routes, func(r nl.Route) int { return r.Index })
		err = errors.Join(err, err1, err2)
	}
	if vxlans {
		fdb, err1 := c.FDB(index)
		addByIndex(&r.fdb, fdb, func(n nl.Neigh) int { return n.Index })
		err = errors.Join(err, err1)
	}
	return err
}

func addByIndex[T any](to *map[int][]T, list []T, index func(T) int) {
	if *to == nil {
		*to = map[int][]T{}
	}
	for _, v := range list {
		(*to)[index(v)] = append((*to)[index(v)], v)
	}
}

// observe reads the current objects of the fabric, and the host's routes to it.
func (c *conns) observe() (objects []overlay.Object, stray strayObjects, err error) {
	if objects, err = c.observeHostRoutes(&stray); err != nil {
		return nil, stray, err
	}
	links, err := c.fabric.Links()
	if err != nil {
		return nil, stray, err
	}
	var r deviceDumps
	if err := r.read(c.fabric, allDevices, withBridges, withVXLANs); err != nil {
		return nil, stray, err
	}
	found, names := findDevices(links)
	stray.links = names
	objects, err = c.appendNetworkObjects(objects, found, r)
	return objects, stray, err
}

// observeNetworks reads the current objects of some networks, without the host's routes.
func (c *conns) observeNetworks(networks []swarmnet.VNI) ([]overlay.Object, error) {
	var links []nl.Link
	var r deviceDumps
	for _, vni := range networks {
		for i, name := range []string{overlay.BridgeName(vni), overlay.VXLANName(vni)} {
			l, ok, err := c.fabric.Link(name)
			if ok {
				isBridge := i == 0
				links = append(links, l)
				err = r.read(c.fabric, l.Index, isBridge, !isBridge)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	found, _ := findDevices(links)
	return c.appendNetworkObjects(nil, found, r)
}

// appendNetworkObjects appends the objects of the networks whose devices were found.
func (c *conns) appendNetworkObjects(out []overlay.Object, found map[swarmnet.VNI]networkDevices, r deviceDumps) (
	[]overlay.Object, error,
) {
	inTunnel := c.hasSocketInTunnelFunc()
	for vni, d := range found {
		if d.hasVXLAN && d.vxlan.Master != 0 {
			port, err := c.fabric.Port(d.vxlan.Index)
			if err != nil {
				return nil, err
			}
			d.port = port
		}
		dev := overlay.Object{Kind: overlay.KindDevices, VNI: vni}
		if d.isComplete() { // otherwise the attributes stay zero, which never equals a desired object
			dev.MAC, dev.MTU = d.bridge.MAC, d.bridge.MTU
			if !d.local {
				dev.VTEP, dev.Port = d.vxlan.VXLAN.Local, d.vxlan.VXLAN.Port
				// ensureVXLAN turns off the flooding of unknown unicast exactly for networks with multicast.
				dev.Encrypted, dev.Multicast = inTunnel(d.vxlan), !d.port.Flood
				dev.Isolated = d.port.Isolated
			}
		}
		out = append(out, dev)
		if d.hasBridge {
			out = r.appendBridgeObjects(out, vni, d.bridge)
		}
		if d.hasVXLAN {
			out = r.appendVXLANObjects(out, vni, d.vxlan)
		}
	}
	return out, nil
}

func (r deviceDumps) appendBridgeObjects(out []overlay.Object, vni swarmnet.VNI, bridge nl.Link) []overlay.Object {
	for _, a := range r.addrs[bridge.Index] {
		out = append(out, overlay.Object{Kind: overlay.KindAddr, VNI: vni, Prefix: a.Prefix})
	}
	for _, route := range r.routes[bridge.Index] {
		if !route.Via.IsValid() { // routes with a gateway belong to package ingress/kernel
			out = append(out, overlay.Object{Kind: overlay.KindRoute, VNI: vni, Prefix: route.Dst})
		}
	}
	for _, n := range r.neighs[bridge.Index] {
		out = append(out, overlay.Object{Kind: overlay.KindNeighbour, VNI: vni, Addr: n.Addr, MAC: n.MAC})
	}
	return out
}

func (r deviceDumps) appendVXLANObjects(out []overlay.Object, vni swarmnet.VNI, vxlan nl.Link) []overlay.Object {
	for _, n := range r.neighs[vxlan.Index] {
		out = append(out, overlay.Object{Kind: overlay.KindProxy, VNI: vni, Addr: n.Addr, MAC: n.MAC})
	}
	for _, e := range r.fdb[vxlan.Index] {
		switch {
		case e.VTEP.IsValid():
			out = append(out, overlay.Object{Kind: overlay.KindFDB, VNI: vni, MAC: e.MAC, VTEP: e.VTEP})
		case e.MAC != vxlan.MAC: // skip the port's own entry
			out = append(out, overlay.Object{Kind: overlay.KindPort, VNI: vni, MAC: e.MAC})
		}
	}
	return out
}
