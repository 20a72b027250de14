package kernel

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/overlay"
)

// hostMetric is the metric of our routes on the host. With it they neither replace another route to the same subnet
// nor take precedence over it.
const hostMetric = 2077

// markerRoute returns the route that accompanies an IPv4 host route. It carries no packet, because its metric is worse.
// Since version 23, Docker gives a new network any subnet to which the host has no route without a gateway.
func markerRoute(subnet netip.Prefix, link int) nl.Route {
	return nl.Route{Dst: subnet, Index: link, Metric: hostMetric + 1}
}

// observeHostRoutes returns the host's routes to node-local subnets. It adds routes of ours with unexpected attributes to
// stray, and the markers that are missing.
func (c *conns) observeHostRoutes(stray *strayObjects) (objects []overlay.Object, err error) {
	link, ok, err := c.host.Link(HostLink)
	if err != nil || !ok {
		return nil, err
	}
	routes, err := c.host.Routes(mainTable)
	if err != nil {
		return nil, err
	}
	exists := make(map[nl.Route]bool, len(routes))
	for _, r := range routes {
		exists[r] = true
	}
	for _, r := range routes {
		o := overlay.Object{Kind: overlay.KindHostRoute, Prefix: r.Dst}
		route, marker := c.hostRoute(o, link.Index), markerRoute(r.Dst, link.Index)
		isOnLinkRoute := func(p netip.Prefix) bool { return p.IsValid() && r == onLinkRoute(p, link.Index) }
		switch {
		case r.Index != link.Index: // on another device
		case slices.ContainsFunc(c.uplink.hostAddrs(), isOnLinkRoute): // ensureLinkEnd keeps it
		case r == marker && exists[route]:
		case r == route:
			objects = append(objects, o)
			if r.Dst.Addr().Is4() && !exists[marker] {
				stray.missingMarkers = append(stray.missingMarkers, marker)
			}
		default:
			stray.routes = append(stray.routes, r)
		}
	}
	return objects, nil
}

func (c *conns) hostRoute(o overlay.Object, link int) nl.Route {
	via := c.uplink.Fabric4.Addr()
	if o.Prefix.Addr().Is6() {
		via = c.uplink.Fabric6.Addr()
	}
	return nl.Route{Dst: o.Prefix, Via: via, Index: link, Metric: hostMetric}
}

func (c *conns) applyHostRoute(op overlay.Op) error {
	link, ok, err := c.host.Link(HostLink)
	if err != nil || !ok {
		return err
	}
	change := c.host.ReplaceRoute
	if op.Remove {
		change = c.host.DelRoute
	}
	if err := change(c.hostRoute(op.Object, link.Index)); err != nil || op.Prefix.Addr().Is6() {
		return err
	}
	return change(markerRoute(op.Prefix, link.Index))
}

// ensureLoopback6 accepts replies to packets that the host sent from ::1 to a published port. They arrive on the link
// to the fabric. IPv6 has no route_localnet: the kernel only accepts a packet for ::1 on a device with a local route
// for it. Packets from the network with such an address are dropped earlier (RFC 4291 section 2.5.3). The loopback
// device's route has a better metric, so no other packet uses this route.
func ensureLoopback6(host *nl.Conn, link int) error {
	if !host.HasIPv6() {
		return nil
	}
	want := nl.Route{Dst: netip.PrefixFrom(netip.IPv6Loopback(), 128), Index: link, Table: unix.RT_TABLE_LOCAL, Metric: hostMetric, Local: true}
	have, err := host.Routes(want.Table)
	if err != nil || slices.Contains(have, want) {
		return err
	}
	return host.ReplaceRoute(want)
}

// HostRoute is a subnet that the host reaches through a device.
type HostRoute struct {
	Prefix netip.Prefix
	Device string
}

func (r HostRoute) String() string { return r.Prefix.String() + " dev " + r.Device }

// HostRoutes returns the subnets to which the host has routes, with three exceptions: default routes, our own routes,
// and IPv6 link-local routes. Networks of this node must not overlap them.
func (f *Fabric) HostRoutes() ([]HostRoute, error) {
	var out []HostRoute
	err := f.eachHostRoute(func() { out = nil }, func(r HostRoute) { out = append(out, r) })
	return out, err
}

// ReportedRoutes returns the host's routes in the form that is sent to the managers. See ipam.Routes.
func (f *Fabric) ReportedRoutes() ([]netip.Prefix, error) {
	var out ipam.Routes
	err := f.eachHostRoute(func() { out = ipam.Routes{} }, func(r HostRoute) { out.Add(r.Prefix) })
	return out.List(), err
}

func (f *Fabric) eachHostRoute(begin func(), fn func(HostRoute)) error {
	host, err := nl.Open(f.cfg.HostNS)
	if err != nil {
		return err
	}
	defer host.Close()
	links, err := host.Links()
	if err != nil {
		return err
	}
	names := map[int]string{}
	for _, l := range links {
		names[l.Index] = l.Name
	}
	return host.EachRoute(begin, func(r nl.Route) {
		name := names[r.Index]
		isDefault := r.Dst.Bits() == 0
		isLinkLocal6 := r.Dst.Addr().IsLinkLocalUnicast() && r.Dst.Addr().Is6()
		if isDefault || name == HostLink || isLinkLocal6 {
			return
		}
		if name == "" {
			name = "several" // a multipath route
		}
		fn(HostRoute{r.Dst, name})
	})
}
