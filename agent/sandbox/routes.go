package sandbox

import (
	"errors"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// If a sandbox has several gateways, each interface with a gateway has its own routing table. Its number is derived
// from the name of the interface. A rule for each address of the interface selects the table, before the main table
// (ip-rule(8)).
//
// With the first rule of a namespace, the kernel splits the local table from the main one (fib_unmerge). A packet to a
// local address can be lost at that instant. An early split would avoid that, but slow down every sandbox.
const (
	firstTable   = 1000
	fromPriority = 1000
)

// needsTables reports whether the interfaces get their own tables. With one gateway, the main table suffices, and no
// lookup needs to pass a rule. In an adopted namespace, interfaces of others may have gateways, too. But the tables
// would bypass a workload's own routes. An engine does not tell whether there will be any, so there they go with the
// first. all are the routes of the main table.
func (w *wiring) needsTables(ifs []connected, links []nl.Link, all []nl.Route) bool {
	gateways := 0
	for _, i := range ifs {
		if len(i.Via) > 0 {
			gateways++
		}
	}
	if !w.adopted {
		return gateways > 1 && w.given == nil
	}
	detour := func(r nl.Route) bool {
		other := func(i connected) bool { return i.index == r.Index && !slices.Contains(i.Via, r.Via) }
		return r.Via.IsValid() && slices.ContainsFunc(ifs, other)
	}
	foreign := func(l nl.Link) bool { return l.Up && l.Name != "lo" && !isOurs(l) }
	return (gateways > 1 || slices.ContainsFunc(links, foreign)) && !slices.ContainsFunc(all, detour)
}

// wantRoutes returns the routes of a sandbox and the rules for its tables.
func wantRoutes(ifs []connected, adopted, tables bool) (routes []nl.Route, rules []nl.Rule) {
	for _, i := range ifs {
		routes = append(routes, i.onLink(0)...)
		for _, r := range i.defaults(i.DefaultVia, 0) {
			if adopted {
				r.Metric = adoptedMetric
			}
			routes = append(routes, r)
		}
	}
	routes = append(routes, multicastRoutes(ifs)...)
	for _, i := range ifs {
		// The replies of a macvlan address must leave by its LAN, also if the workload administers its network.
		besideDefault := i.Macvlan.Parent != "" && len(i.DefaultVia) == 0
		if len(i.Via) == 0 || !tables && !besideDefault {
			continue
		}
		table := firstTable + i.index
		routes = append(append(routes, i.onLink(table)...), i.defaults(i.Via, table)...)
		for _, p := range i.Addrs {
			from := netip.PrefixFrom(p.Addr(), p.Addr().BitLen())
			rules = append(rules, nl.Rule{V6: p.Addr().Is6(), Priority: fromPriority, From: from, Table: table})
		}
	}
	return routes, rules
}

// onLink returns the routes to the subnets of an interface. We manage them, too, because the kernel creates them
// together with the address but does not restore them. The routes of a foreign interface belong to its creator, but
// its own table needs copies of them.
func (i connected) onLink(table int) []nl.Route {
	var out []nl.Route
	if i.Foreign && table == 0 {
		return nil
	}
	if i.Foreign {
		for _, r := range i.theirs {
			r.Table = table
			out = append(out, r)
		}
		return out
	}
	for _, p := range i.Addrs {
		if !p.IsSingleIP() {
			out = append(out, nl.Route{Dst: p.Masked(), Index: i.index, Src: source(p), Table: table})
		}
	}
	for _, p := range i.OnLink {
		out = append(out, nl.Route{Dst: p, Index: i.index, Table: table})
	}
	return out
}

// multicastRoutes returns the routes for networks with multicast. Each accepts the broadcasts of all its subnets. One
// of them gets the IPv4 multicast and broadcast of senders that name no interface: that with the default route, or else
// the first.
func multicastRoutes(ifs []connected) (out []nl.Route) {
	chosen := 0
	for _, i := range ifs {
		if !i.Multicast {
			continue
		}
		if chosen == 0 || len(i.DefaultVia) > 0 {
			chosen = i.index
		}
		for _, p := range i.OnLink {
			if last := netip.PrefixFrom(netipx.PrefixLastIP(p), 32); p.Addr().Is4() {
				out = append(out, nl.Route{Dst: last, Index: i.index, Table: unix.RT_TABLE_LOCAL, Broadcast: true})
			}
		}
	}
	if chosen == 0 {
		return nil
	}
	return append(out, nl.Route{Dst: netip.MustParsePrefix("224.0.0.0/4"), Index: chosen},
		nl.Route{Dst: netip.MustParsePrefix("255.255.255.255/32"), Index: chosen})
}

// foreignRoutes returns the routes of an interface, except for default routes. Those on the link come first, because
// others depend on them.
func (w *wiring) foreignRoutes(index int) ([]nl.Route, error) {
	all, err := w.in.AllRoutes()
	if err != nil {
		return nil, err
	}
	out := slices.DeleteFunc(all, func(r nl.Route) bool { return r.Index != index || r.Dst.Bits() == 0 })
	slices.SortStableFunc(out, func(a, b nl.Route) int {
		switch {
		case a.Via.IsValid() == b.Via.IsValid():
			return 0
		case b.Via.IsValid():
			return -1
		}
		return 1
	})
	return out, nil
}

func (i connected) defaults(via []netip.Addr, table int) []nl.Route {
	var out []nl.Route
	for _, a := range via {
		dst := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
		if a.Is6() {
			dst = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
		}
		out = append(out, nl.Route{Dst: dst, Via: a, Index: i.index, Table: table})
	}
	return out
}

// source returns the source address for packets to the subnet. IPv6 routes have none, because they could not be added
// while the address is being set up. With one address of each family, the kernel selects the same one anyway.
func source(p netip.Prefix) netip.Addr {
	if p.Addr().Is4() {
		return p.Addr()
	}
	return netip.Addr{}
}

// ensureRoutes sets the routes and rules of the sandbox. If all is set, ifs has all of its interfaces, and other
// routes of ours are removed. The tables and rules of the addresses are updated before the main table, so that
// established connections always have a route. It returns the desired routes.
func (w *wiring) ensureRoutes(ifs []connected, all bool) (routes []nl.Route, err error) {
	var links []nl.Link
	var main []nl.Route
	if w.given != nil {
		if links, err = w.in.Links(); err != nil {
			return nil, err
		}
		if main, err = w.in.AllRoutes(); err != nil {
			return nil, err
		}
	}
	routes, rules := wantRoutes(ifs, w.adopted, w.needsTables(ifs, links, main))
	slices.SortStableFunc(routes, func(a, b nl.Route) int { return b.Table - a.Table }) // the main table (0) last
	overridden := func(r nl.Route, have []nl.Route) bool { return w.given.overrides(r, links, have, main) }
	have, err := w.in.RoutesOfAllTables()
	if err != nil {
		return nil, err
	}
	// Connections that lose their gateway would hang. Before the route goes, their peers can still get a reset.
	// Afterwards, those that have been opened meanwhile end, too.
	closed := losingGateway(ifs, have)
	abortErr := w.abortOutbound(closed)
	if err := w.setRoutes(have, routes, rules, overridden, all); err != nil {
		return routes, err
	}
	return routes, errors.Join(abortErr, w.abortOutbound(closed))
}

// losingGateway returns our interfaces that have a route through a gateway, and shall have none.
func losingGateway(ifs []connected, have []nl.Route) []connected {
	return slices.DeleteFunc(slices.Clone(ifs), func(i connected) bool {
		viaGateway := func(r nl.Route) bool { return r.Index == i.index && r.Via.IsValid() }
		return i.Foreign || len(i.Via) > 0 || !slices.ContainsFunc(have, viaGateway)
	})
}

// abortOutbound ends the TCP connections between the addresses of some interfaces and peers beyond their networks.
func (w *wiring) abortOutbound(ifs []connected) error {
	if len(ifs) == 0 {
		return nil
	}
	return w.in.AbortSockets(func(s nl.Socket) bool {
		return slices.ContainsFunc(ifs, func(i connected) bool {
			isLocal := func(p netip.Prefix) bool { return p.Addr() == s.Local.Addr() }
			hasPeer := func(p netip.Prefix) bool { return p.Contains(s.Remote.Addr()) }
			onLink := slices.ContainsFunc(i.Addrs, hasPeer) || slices.ContainsFunc(i.OnLink, hasPeer)
			return slices.ContainsFunc(i.Addrs, isLocal) && !onLink && !s.Remote.Addr().IsLoopback()
		})
	})
}

func (w *wiring) setRoutes(have, routes []nl.Route, rules []nl.Rule, skip func(nl.Route, []nl.Route) bool, all bool) error {
	haveRules, err := w.in.Rules()
	if err != nil {
		return err
	}
	ruled := len(rules) == 0
	for _, r := range routes {
		if r.Table == 0 && !ruled {
			ruled = true
			if err := w.addRules(rules, haveRules); err != nil {
				return err
			}
		}
		if !slices.Contains(have, r) && !skip(r, have) {
			if err := w.in.ReplaceRoute(r); err != nil {
				return err
			}
		}
	}
	if !all {
		return nil
	}
	for _, r := range haveRules {
		if !slices.Contains(rules, r) {
			if err := w.in.DelRule(r); err != nil {
				return err
			}
		}
	}
	for _, r := range have {
		kept := slices.ContainsFunc(routes, func(k nl.Route) bool { return k.Dst == r.Dst && k.Table == r.Table })
		if !kept {
			if err := w.in.DelRoute(r); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *wiring) addRules(want, have []nl.Rule) error {
	for _, r := range want {
		if !slices.Contains(have, r) {
			if err := w.in.AddRule(r); err != nil {
				return err
			}
		}
	}
	return nil
}
