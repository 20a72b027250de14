package killswitch

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
)

// plainKinds are the kinds of device that networks give a container. None of them is a tunnel.
var plainKinds = []string{"veth", "macvlan", "ipvlan"}

// Confined reports whether a workload in the namespace at path has diverted or closed its way to the Internet. After a
// tunnel has had that way, the answer stays true, because the VPN's firewall may go on blocking while it is down. It is
// also true if the routes cannot be read.
func Confined(path string, s overlay.Sandbox) bool {
	if Armed(path) {
		return true
	}
	if !s.Administered && !s.Adopted { // an engine does not tell the capabilities of its containers
		return false
	}
	c, err := nl.Open(path)
	if err != nil {
		return true
	}
	defer c.Close()
	tunnel, rerouted, err := inspectRoutes(c, s)
	if tunnel {
		_ = mark(path) // the next query tries again
	}
	return tunnel || rerouted || err != nil
}

// RecordTunnel makes Confined true from now on, if a tunnel has the way to the Internet. Unlike Confined, it also looks
// for IPsec, whose policies may be too many to read for each query. After an error, the next call tries again.
func RecordTunnel(path string, s overlay.Sandbox) {
	if Armed(path) {
		return
	}
	c, err := nl.Open(path)
	if err != nil {
		return
	}
	defer c.Close()
	tunnel, _, _ := inspectRoutes(c, s)
	if tunnel || slices.ContainsFunc(far, c.HasIPsecTo) {
		_ = mark(path)
	}
}

// inspectRoutes looks up the routes to the Internet. tunnel means that one leads into a device that no network has made.
// rerouted means that one has another gateway than ours, such as a container with a VPN, or that there is none.
func inspectRoutes(c *nl.Conn, s overlay.Sandbox) (tunnel, rerouted bool, err error) {
	routes := 0
	for _, addr := range far {
		dev, gateway, err := c.RouteTo(addr, netip.Addr{}, "")
		if meansNoRoute(err) {
			continue
		}
		if err != nil {
			return false, false, err
		}
		routes++
		if i := slices.IndexFunc(s.Interfaces, func(i overlay.Interface) bool { return i.Name == dev }); i >= 0 {
			// On other networks than ours, routers and drivers may add routes, too.
			rerouted = rerouted || s.Interfaces[i].InFabric() && !slices.Contains(s.Interfaces[i].Via, gateway)
			continue
		}
		link, _, err := c.Link(dev)
		if err != nil {
			return false, false, err
		}
		if !slices.Contains(plainKinds, link.Kind) {
			return true, false, nil
		}
		rerouted = rerouted || !s.Adopted // an engine has networks of its own
	}
	return false, rerouted || routes == 0, nil
}
