package nl

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// RouteProtocol marks our routes and rules (rtnetlink(7), rtm_protocol). Others are not changed.
const RouteProtocol = 77

// Route is a route.
type Route struct {
	Dst    netip.Prefix // 0.0.0.0/0 or ::/0: the default route
	Via    netip.Addr   // zero: the destination is on the link
	Index  int          // of the interface
	Table  int          // 0: main
	Onlink bool         // Via is on the link, although no prefix covers it
	Src    netip.Addr   // preferred source; zero: the kernel chooses
	Metric int          // the lowest takes precedence; 0 for IPv6 means the kernel's default, 1024
	Local  bool         // packets to Dst are delivered locally
	// Broadcast makes Dst a broadcast address of the link. Such a route belongs in the local table.
	Broadcast bool `json:",omitempty"`
	// Blackhole drops the packets to Dst. Such a route has no interface. Only ReplaceRoutes and DelRoutes support it.
	Blackhole bool `json:",omitempty"`
	// MTU limits the packets of a new route, unless it is 0. It is not read back.
	MTU int `json:",omitempty"`
}

// Routes returns our routes in a table, for both families. Table 0 means the main table.
func (c *Conn) Routes(table int) ([]Route, error) { return c.RoutesOf(table, 0) }

// RoutesOf is Routes for those through one interface. Index 0 means all interfaces.
func (c *Conn) RoutesOf(table, index int) ([]Route, error) {
	if table == unix.RT_TABLE_MAIN {
		table = 0
	}
	all, err := c.ourRoutes(index)
	return slices.DeleteFunc(all, func(r Route) bool { return r.Table != table }), err
}

// RoutesOfAllTables returns our routes in all tables, for both families.
func (c *Conn) RoutesOfAllTables() ([]Route, error) { return c.ourRoutes(0) }

// ourRoutes lets the kernel select the routes, because the library would read all of them.
func (c *Conn) ourRoutes(index int) ([]Route, error) {
	return dump("routes", func() (out []Route, err error) {
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			msg := make([]byte, unix.NLMSG_HDRLEN+unix.SizeofRtMsg)
			msg[unix.NLMSG_HDRLEN], msg[unix.NLMSG_HDRLEN+5] = family, RouteProtocol
			if index != 0 {
				msg = AppendAttr(msg, unix.RTA_OIF, binary.NativeEndian.AppendUint32(nil, uint32(index)))
			}
			err = errors.Join(err, c.dumpRaw(msg, unix.RTM_GETROUTE, func(b []byte) {
				if len(b) < unix.SizeofRtMsg || b[0] != family || b[5] != RouteProtocol {
					return
				}
				if r, cached := parseRoute(b); !cached && (index == 0 || r.Index == index) {
					out = append(out, r)
				}
			}))
		}
		return out, err
	})
}

// parseRoute parses a struct rtmsg and its attributes. cached is set for an exception that the kernel has derived from
// a route.
func parseRoute(b []byte) (r Route, cached bool) {
	six, flags, dst := b[0] == unix.AF_INET6, binary.NativeEndian.Uint32(b[8:]), netip.IPv4Unspecified()
	if six {
		dst = netip.IPv6Unspecified()
	}
	r = Route{Table: int(b[4]), Local: b[7] == unix.RTN_LOCAL, Onlink: flags&unix.RTNH_F_ONLINK != 0}
	r.Broadcast = b[7] == unix.RTN_BROADCAST
	EachAttr(b[unix.SizeofRtMsg:], func(typ uint16, data []byte) {
		addr, _ := netip.AddrFromSlice(data)
		switch typ {
		case unix.RTA_DST:
			dst = addr
		case unix.RTA_GATEWAY:
			r.Via = addr.Unmap()
		case unix.RTA_PREFSRC:
			r.Src = addr.Unmap()
		case unix.RTA_OIF:
			r.Index = number(data)
		case unix.RTA_PRIORITY:
			r.Metric = number(data)
		case unix.RTA_TABLE:
			r.Table = number(data)
		}
	})
	r.Dst = netip.PrefixFrom(dst, int(b[1]))
	if b[7] == unix.RTN_BLACKHOLE { // IPv6 reports it on lo
		r.Blackhole, r.Index = true, 0
	}
	if r.Table == unix.RT_TABLE_MAIN {
		r.Table = 0
	}
	if six && r.Metric == defaultMetric6 {
		r.Metric = 0
	}
	return r, flags&unix.RTM_F_CLONED != 0
}

// number returns the value of an attribute of 32 bits, or 0 if it has another size.
func number(data []byte) int {
	if len(data) != 4 {
		return 0
	}
	return int(binary.NativeEndian.Uint32(data))
}

// AllRoutes returns all unicast routes of the main table, for both families.
func (c *Conn) AllRoutes() ([]Route, error) {
	var out []Route
	err := c.EachRoute(func() { out = nil }, func(r Route) { out = append(out, r) })
	return out, err
}

// EachRoute calls fn for each unicast route of the main table, for both families. It does not store them, because a
// router may have a million. If the table changes meanwhile, it starts again. begin is called at each start.
func (c *Conn) EachRoute(begin func(), fn func(Route)) error {
	_, err := dump("routes", func() ([]Route, error) {
		begin()
		return nil, c.h.RouteListFilteredIter(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_MAIN}, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
			if r.Type == unix.RTN_UNICAST {
				fn(fromRoute(r))
			}
			return true
		})
	})
	return err
}

func fromRoute(r netlink.Route) Route {
	out := Route{Index: r.LinkIndex, Onlink: r.Flags&unix.RTNH_F_ONLINK != 0, Metric: r.Priority, Local: r.Type == unix.RTN_LOCAL}
	if r.Family == unix.AF_INET6 && r.Priority == defaultMetric6 {
		out.Metric = 0
	}
	if r.Table != unix.RT_TABLE_MAIN {
		out.Table = r.Table
	}
	if p, ok := fromIPNet(r.Dst); ok {
		out.Dst = p
	} else if r.Family == unix.AF_INET6 {
		out.Dst = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	} else {
		out.Dst = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	}
	if a, ok := netip.AddrFromSlice(r.Gw); ok {
		out.Via = a.Unmap()
	}
	if a, ok := netip.AddrFromSlice(r.Src); ok {
		out.Src = a.Unmap()
	}
	return out
}

// defaultMetric6 is the metric of an IPv6 route that was added without one (IP6_RT_PRIO_USER).
const defaultMetric6 = 1024

func toRoute(r Route) *netlink.Route {
	out := &netlink.Route{LinkIndex: r.Index, Table: r.Table, Dst: toIPNet(r.Dst), Protocol: RouteProtocol, Priority: r.Metric}
	if r.Table == 0 {
		out.Table = unix.RT_TABLE_MAIN
	}
	switch {
	case r.Via.IsValid():
		out.Gw = r.Via.AsSlice()
	case r.Broadcast:
		out.Type, out.Scope = unix.RTN_BROADCAST, netlink.SCOPE_LINK
	case r.Local:
		out.Type, out.Scope = unix.RTN_LOCAL, netlink.SCOPE_HOST
	default:
		out.Scope = netlink.SCOPE_LINK
	}
	out.MTU = r.MTU
	if r.Onlink {
		out.Flags = unix.RTNH_F_ONLINK
	}
	if r.Src.IsValid() {
		out.Src = r.Src.AsSlice()
	}
	return out
}

// ReplaceRoute adds a route, or replaces the one to the same destination in the same table.
func (c *Conn) ReplaceRoute(r Route) error { return c.replaceRoute(r, RouteProtocol) }

// ReplaceStaticRoute is ReplaceRoute for a route that belongs to the host, and does not count as ours.
func (c *Conn) ReplaceStaticRoute(r Route) error { return c.replaceRoute(r, unix.RTPROT_STATIC) }

func (c *Conn) replaceRoute(r Route, protocol netlink.RouteProtocol) error {
	route := toRoute(r)
	route.Protocol = protocol
	return c.adding(func() error {
		if err := c.h.RouteReplace(route); err != nil {
			return fmt.Errorf("cannot set route to %s: %w", r.Dst, err)
		}
		return nil
	}, "route %s", c.words(r))
}

// DelRoute removes a route. A missing route is not an error.
func (c *Conn) DelRoute(r Route) error {
	return c.removing(func() error {
		if err := c.h.RouteDel(toRoute(r)); err != nil && !absent(err) {
			return fmt.Errorf("cannot remove route to %s: %w", r.Dst, err)
		}
		return nil
	}, "route %s", c.words(r))
}

// words returns the route in the syntax of ip-route(8), for a plan.
func (c *Conn) words(r Route) string {
	out := r.Dst.String()
	switch {
	case r.Dst.Bits() == 0:
		out = "default"
	case r.Local:
		out = "local " + out
	case r.Broadcast:
		out = "broadcast " + out
	}
	if r.Via.IsValid() {
		out += " via " + r.Via.String()
	}
	if name := c.name(r.Index); r.Index != 0 && name != "" {
		out += " dev " + name
	}
	if r.Table != 0 {
		out += fmt.Sprintf(" table %d", r.Table)
	}
	if r.Metric != 0 {
		out += fmt.Sprintf(" metric %d", r.Metric)
	}
	return out
}

// Rule selects a routing table (ip-rule(8)) by the packet's mark or source address.
type Rule struct {
	V6         bool
	Priority   int
	Mark, Mask uint32
	From       netip.Prefix // zero: any source
	To         netip.Prefix // zero: any destination
	Table      int
	// MinBits makes the rule ignore routes with a shorter prefix. It is suppress_prefixlength plus one.
	MinBits int
}

// String returns the rule in the syntax of ip-rule(8).
func (r Rule) String() string {
	s := fmt.Sprintf("rule pref %d fwmark %#x/%#x lookup %d", r.Priority, r.Mark, r.Mask, r.Table)
	if r.Mask == 0 && r.From.IsValid() && r.To.IsValid() {
		s = fmt.Sprintf("rule pref %d from %s to %s lookup %d", r.Priority, r.From, r.To, r.Table)
	}
	if r.V6 {
		s = "-6 " + s
	}
	return s
}

// Rules returns our rules of both families.
func (c *Conn) Rules() ([]Rule, error) {
	return c.rules(func(r netlink.Rule) bool { return r.Protocol == RouteProtocol })
}

// SourceRules returns the rules of other programs that select a table for the host's own packets by their source
// address. It leaves out rules with conditions that Rule cannot express.
func (c *Conn) SourceRules() ([]Rule, error) {
	return c.rules(func(r netlink.Rule) bool {
		more := r.Invert || r.Mask != nil || r.OifName != "" || r.IifName != "" && r.IifName != "lo" ||
			r.Tos != 0 || r.IPProto != 0 || r.Sport != nil || r.Dport != nil || r.UIDRange != nil ||
			r.SuppressPrefixlen >= 0 && r.Table > unix.RT_TABLE_LOCAL // the library cannot write this
		return r.Protocol != RouteProtocol && r.Src != nil && r.Table > 0 && !more
	})
}

func (c *Conn) rules(keep func(netlink.Rule) bool) ([]Rule, error) {
	// The library sends a struct ifinfomsg, which is longer than struct fib_rule_hdr. Strict checking refuses that
	// (EINVAL).
	_ = c.h.SetStrictCheck(false)
	defer func() { _ = c.h.SetStrictCheck(true) }()
	return dump("rules", func() ([]Rule, error) {
		var out []Rule
		for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
			list, err := c.h.RuleList(family)
			if err != nil {
				return nil, err
			}
			for _, r := range list {
				if !keep(r) || r.Family != family { // a kernel without IPv6 returns the rules of all families
					continue
				}
				rule := Rule{V6: family == netlink.FAMILY_V6, Priority: r.Priority, Mark: r.Mark, Table: r.Table}
				if r.Mask != nil {
					rule.Mask = *r.Mask
				}
				if p, ok := fromIPNet(r.Src); ok {
					rule.From = p
				}
				if p, ok := fromIPNet(r.Dst); ok {
					rule.To = p
				}
				rule.MinBits = r.SuppressPrefixlen + 1 // -1 means none
				out = append(out, rule)
			}
		}
		return out, nil
	})
}

func toRule(r Rule) *netlink.Rule {
	out := netlink.NewRule()
	out.Family = netlink.FAMILY_V4
	if r.V6 {
		out.Family = netlink.FAMILY_V6
	}
	out.Priority, out.Table, out.Protocol = r.Priority, r.Table, RouteProtocol
	if r.Mask != 0 {
		out.Mark, out.Mask = r.Mark, &r.Mask
	}
	if r.From.IsValid() {
		out.Src = toIPNet(r.From)
	}
	if r.To.IsValid() {
		out.Dst = toIPNet(r.To)
	}
	out.SuppressPrefixlen = r.MinBits - 1
	return out
}

// AddRule adds a rule, or keeps an existing one.
func (c *Conn) AddRule(r Rule) error {
	return c.adding(func() error {
		if err := c.h.RuleAdd(toRule(r)); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("cannot add rule %d: %w", r.Priority, err)
		}
		return nil
	}, "%s", r)
}

// DelRule removes a rule. A missing rule is not an error.
func (c *Conn) DelRule(r Rule) error {
	return c.removing(func() error {
		if err := c.h.RuleDel(toRule(r)); err != nil && !absent(err) {
			return fmt.Errorf("cannot remove rule %d: %w", r.Priority, err)
		}
		return nil
	}, "%s", r)
}

// RouteTo is `ip route get`. from and iif are zero for the namespace's own packets, and gateway is for a neighbour.
func (c *Conn) RouteTo(to, from netip.Addr, iif string) (dev string, gateway netip.Addr, err error) {
	// The library sets the flag RTM_F_LOOKUP_TABLE, which strict checking refuses for IPv6 (EINVAL).
	_ = c.h.SetStrictCheck(false)
	routes, err := c.h.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{SrcAddr: from.AsSlice(), Iif: iif})
	_ = c.h.SetStrictCheck(true)
	if err != nil || len(routes) == 0 {
		return "", gateway, cmp.Or[error](err, unix.ENETUNREACH)
	}
	gateway, _ = netip.AddrFromSlice(routes[0].Gw)
	link, err := c.LinkByIndex(routes[0].LinkIndex)
	return link.Name, gateway.Unmap(), err
}

// HasIPsecTo reports whether an IPsec policy applies to some packets to an address.
func (c *Conn) HasIPsecTo(to netip.Addr) bool {
	var policies []netlink.XfrmPolicy
	_ = c.ns.Do(func() (err error) { // a kernel without IPsec has none
		policies, err = netlink.XfrmPolicyList(netlink.FAMILY_ALL)
		return err
	})
	return slices.ContainsFunc(policies, func(p netlink.XfrmPolicy) bool {
		return p.Dir == netlink.XFRM_DIR_OUT && p.Dst != nil && p.Dst.Contains(to.AsSlice())
	})
}
