package nl

import (
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// PrivateRoutes returns the private IPv4 destinations of other programs' routes, in all tables. They include the
// namespace's own addresses.
func (c *Conn) PrivateRoutes() ([]netip.Prefix, error) {
	return dump("routes", func() (out []netip.Prefix, err error) {
		anyTable := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
		err = c.h.RouteListFilteredIter(netlink.FAMILY_V4, anyTable, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
			delivers := r.Type == unix.RTN_UNICAST || r.Type == unix.RTN_LOCAL
			if dst := fromRoute(r).Dst; delivers && r.Protocol != RouteProtocol && dst.Addr().IsPrivate() {
				out = append(out, dst)
			}
			return true
		})
		return out, err
	})
}

// ForwardingRules returns the rules of other programs that select forwarded packets from an interface by their source
// address. The rules may have further conditions.
func (c *Conn) ForwardingRules(iif string) ([]Rule, error) {
	return c.rules(func(r netlink.Rule) bool {
		seesInterface := r.OifName == "" && (r.IifName == "" || r.IifName == iif)
		return r.Protocol != RouteProtocol && r.Src != nil && seesInterface
	})
}

// SelectiveRules returns the rules of other programs that select forwarded packets from an interface by that interface,
// or by a range of source addresses. The rules may have further conditions.
func (c *Conn) SelectiveRules(iif string) ([]Rule, error) {
	return c.rules(func(r netlink.Rule) bool {
		from, _ := fromIPNet(r.Src)
		selects := r.IifName == iif || r.IifName == "" && from.Bits() > 0
		return r.Protocol != RouteProtocol && r.OifName == "" && !r.Invert && selects
	})
}
