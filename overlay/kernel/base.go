package kernel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// hostLinkAlias is the ifalias of the host's end of the link. An interface with its name and without this alias is not
// ours.
const hostLinkAlias = "swarmnet fabric"

// ensureBase updates everything but the networks: the namespace, its link to the host, and the sysctls and tables of
// both. exists is false if the pass is dry and there is no namespace. Then all networks are missing. If fullRead is
// set, it also reads the host's routing rules.
func (f *Fabric) ensureBase(ctx context.Context, d overlay.Desired, fullRead bool) (exists bool, err error) {
	p := plan.From(ctx)
	if exists, err = f.ensureNamespace(p); err != nil || !exists {
		for _, o := range d.Objects() {
			p.Add("%s", o)
		}
		return false, err
	}
	c, err := f.openConns(ctx)
	if err != nil {
		return false, err
	}
	defer c.close()
	if err := f.ensureEncryptedTable(ctx, c.host.NS(), d, fullRead); err != nil {
		return false, err
	}
	if err := c.ensureUplink(); err != nil {
		return false, err
	}
	if err := ensureSysctls(c, d); err != nil {
		return false, err
	}
	if fullRead {
		if err := f.syncSourceRules(c, d); err != nil {
			return false, err
		}
	}
	if !p.IsDry() {
		f.baseEnsuredAt, f.uplinkIndex = time.Now(), c.uplinkIndex
	}
	if err := f.ensureTables(ctx, c, d); err != nil {
		return false, err
	}
	f.raiseLimits(c)
	return true, nil
}

// ensureUplink updates the veth pair between the host and the fabric, with its addresses, neighbours and routes.
func (c *conns) ensureUplink() error {
	uplink := c.uplink
	hostEnd, haveHost, err := c.host.Link(HostLink)
	if err != nil {
		return err
	}
	fabricEnd, haveFabric, err := c.fabric.Link(UplinkName)
	if err != nil {
		return err
	}
	mtu, err := largestMTU(c.host)
	if err != nil {
		return err
	}
	if !haveHost || !haveFabric {
		if haveHost && hostEnd.Alias != hostLinkAlias {
			return fmt.Errorf("this host has an interface %s which is not ours, and that is what the way to the fabric must be called: rename it", HostLink)
		}
		// If only one end exists, the namespace was lost or the other end deleted. Create a new pair.
		hostErr := c.host.DelLink(HostLink)
		fabricErr := c.fabric.DelLink(UplinkName)
		if err := cmp.Or(hostErr, fabricErr); err != nil {
			return err
		}
		if err := c.host.AddVeth(mtu, nl.Veth{Name: HostLink}, nl.Veth{Name: UplinkName, NS: c.fabric.NS()}); err != nil {
			return err
		}
		if c.plan.IsDry() {
			return nil // a dry pass cannot check the objects of a missing link
		}
		if hostEnd, _, err = c.host.Link(HostLink); err != nil {
			return err
		}
		var ok bool
		if fabricEnd, ok, err = c.fabric.Link(UplinkName); err != nil {
			return fmt.Errorf("the fabric's uplink is gone: %w", err)
		}
		if !ok {
			return errors.New("the fabric's uplink is gone")
		}
	}
	if hostEnd.Alias != hostLinkAlias {
		if err := c.host.SetAlias(hostEnd.Index, hostLinkAlias); err != nil {
			return err
		}
	}
	c.uplinkIndex = fabricEnd.Index
	lo, _, err := c.fabric.Link("lo")
	if err != nil {
		return err
	}
	if !lo.Up {
		if err := c.fabric.SetUp(lo.Index); err != nil {
			return err
		}
	}
	if err := ensureLinkEnd(c.host, hostEnd, mtu, uplink.hostAddrs()); err != nil {
		return err
	}
	if err := ensureLoopback6(c.host, hostEnd.Index); err != nil {
		return err
	}
	if err := ensureLinkEnd(c.fabric, fabricEnd, mtu, uplink.fabricAddrs()); err != nil {
		return err
	}
	if err := ensureNeighbours(c.host, hostEnd.Index, fabricEnd.MAC, uplink.Fabric4.Addr(), uplink.Fabric6.Addr()); err != nil {
		return err
	}
	if err := ensureNeighbours(c.fabric, fabricEnd.Index, hostEnd.MAC, uplink.Host4.Addr(), uplink.Host6.Addr()); err != nil {
		return err
	}
	return c.ensureDefaultRoutes(fabricEnd.Index, uplink.Host4.Addr(), uplink.Host6.Addr())
}

// ensureNeighbours adds neighbour entries for the other end of the link. Otherwise the kernel would have to solicit
// them for forwarded IPv6 packets, and that needs a link-local address (RFC 4861 section 7.2.2). The host has none
// for the first seconds, and the fabric never has one.
func ensureNeighbours(c *nl.Conn, index int, mac model.MAC, addrs ...netip.Addr) error {
	var missing []nl.Neigh
	for _, a := range addrs {
		if !isUsableAddr(c, a) {
			continue
		}
		n := nl.Neigh{Index: index, MAC: mac, Addr: a}
		has, err := c.HasNeigh(n)
		if err != nil {
			return err
		}
		if !has {
			missing = append(missing, n)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return c.SetNeighs(missing)
}

// ensureLinkEnd brings one end of the link up and sets its MTU, addresses, and route to the other end.
func ensureLinkEnd(c *nl.Conn, l nl.Link, mtu int, want []netip.Prefix) error {
	if l.MTU != mtu {
		if err := c.SetMTU(l.Index, mtu); err != nil {
			return err
		}
	}
	have, err := c.Addrs(l.Index)
	if err != nil {
		return err
	}
	for _, p := range want {
		if p.IsValid() && !slices.Contains(have, p) && isUsableAddr(c, p.Addr()) {
			if err := c.AddAddr(l.Index, p); err != nil {
				return err
			}
		}
	}
	if !l.Up {
		if err := c.SetUp(l.Index); err != nil {
			return err
		}
	}
	routes, err := c.RoutesOf(mainTable, l.Index)
	if err != nil {
		return err
	}
	for _, p := range want {
		r := onLinkRoute(p, l.Index)
		if p.IsValid() && !slices.Contains(routes, r) && isUsableAddr(c, p.Addr()) {
			if err := c.ReplaceRoute(r); err != nil {
				return err
			}
		}
	}
	return nil
}

// isUsableAddr reports whether an address is valid and the namespace supports its family.
func isUsableAddr(c *nl.Conn, a netip.Addr) bool { return a.IsValid() && (a.Is4() || c.HasIPv6()) }

// onLinkRoute returns the route from one end of the link to the other. The kernel creates it together with the address,
// but does not restore it if it is deleted.
func onLinkRoute(p netip.Prefix, link int) nl.Route {
	r := nl.Route{Dst: p.Masked(), Index: link, Metric: hostMetric}
	if p.Addr().Is4() { // for IPv6, the kernel chooses the only address anyway
		r.Src = p.Addr()
	}
	return r
}

// ensureDefaultRoutes adds default routes from the fabric to the host. A host with IPv6 disabled would drop such
// packets silently. It gets no route for them, so that the fabric answers "no route".
func (c *conns) ensureDefaultRoutes(uplink int, gateways ...netip.Addr) error {
	have, err := c.fabric.RoutesOf(mainTable, uplink)
	if err != nil {
		return err
	}
	for _, gw := range gateways {
		usable := !gw.Is6() || (c.fabric.HasIPv6() && c.host.HasIPv6())
		route := nl.Route{Dst: netip.PrefixFrom(unspecifiedAddr(gw), 0), Via: gw, Index: uplink}
		switch exists := slices.Contains(have, route); {
		case usable && !exists:
			err = c.fabric.ReplaceRoute(route)
		case exists && !usable:
			err = c.fabric.DelRoute(route)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func unspecifiedAddr(like netip.Addr) netip.Addr {
	if like.Is4() {
		return netip.IPv4Unspecified()
	}
	return netip.IPv6Unspecified()
}

// largestMTU returns the largest MTU of the host's devices, so that the link to the fabric is not a bottleneck.
func largestMTU(host *nl.Conn) (int, error) {
	links, err := host.Links()
	if err != nil {
		return 0, err
	}
	mtu := 1500
	for _, l := range links {
		isPhysical := l.Kind == "" && l.Name != "lo"
		if l.Name != HostLink && (isPhysical || l.Kind == "veth") {
			mtu = max(mtu, min(l.MTU, maxMTU))
		}
	}
	return mtu, nil
}
