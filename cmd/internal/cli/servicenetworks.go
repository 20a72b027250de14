package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// editNetworks removes a service from the networks in rm, and resolves those that follow the had networks that it was
// on. Any reference to a network is accepted.
func (a *app) editNetworks(ctx context.Context, s *model.ServiceSpec, had int, rm []string) error {
	on := slices.Clone(s.Networks[:had])
	for _, ref := range rm {
		if ref != "" && ref == s.Task.NetworkMode {
			s.Task.NetworkMode = ""
			continue
		}
		n, err := a.ops().ServiceNetwork(ctx, ref)
		if err != nil {
			return err
		}
		left := slices.DeleteFunc(slices.Clone(on), func(att model.NetworkAttachment) bool { return att.Network == n.ID })
		if len(left) == len(on) {
			return fmt.Errorf("--network-rm %q: the service is not on it", ref)
		}
		on = left
	}
	for _, att := range s.Networks[had:] {
		n, err := a.ops().ServiceNetwork(ctx, string(att.Network))
		if err := cmp.Or(err, n.ForServices()); err != nil {
			return err
		}
		if slices.ContainsFunc(on, func(o model.NetworkAttachment) bool { return o.Network == n.ID }) {
			return fmt.Errorf("--network-add %q: the service is on it already; take it off with --network-rm to change its aliases or addresses", n.Spec.Name)
		}
		att.Network = n.ID
		on = append(on, att)
	}
	s.Networks = on
	return s.TakeNetworkMode()
}

// noteIPv4Only prints a note if IPv6 clients cannot reach a service's published ports. on are its networks, with the
// ingress network if it has a port there. Ports lead to the network with the tasks' default route.
func (a *app) noteIPv4Only(ctx context.Context, s model.ServiceSpec, on []model.Network) {
	mayHaveIPv6Clients := func(p model.PortSpec) bool { return !p.IsPrivate() && !p.IsOneFamily() || p.HostIP.Is6() }
	if !slices.ContainsFunc(s.Ports, mayHaveIPv6Clients) {
		return
	}
	isIngress := func(n model.Network) bool { return n.Spec.Ingress }
	own := slices.DeleteFunc(slices.Clone(on), isIngress)
	route := model.ServiceRouteNetwork(own, model.RouteNeeds{Ports: true, IPv6: true})
	way := slices.DeleteFunc(own, func(n model.Network) bool { return n.ID != route })
	if i := slices.IndexFunc(on, isIngress); i >= 0 {
		way = append(way, on[i])
	}
	if len(way) == 0 {
		way = []model.Network{{Spec: model.NetworkSpec{Name: model.DriverBridge}}}
	}
	lacksIPv6 := func(n model.Network) bool {
		return !n.Spec.IPv6 && !slices.ContainsFunc(n.Subnets, func(s model.Subnet) bool { return s.Prefix.Addr().Is6() })
	}
	if i := slices.IndexFunc(way, lacksIPv6); i >= 0 && a.hostsHaveIPv6(ctx) {
		a.note("the published ports refuse IPv6 clients, because network " + way[i].Spec.Name + " was created without --ipv6")
	}
}

// hostsHaveIPv6 reports whether a node is in an IPv6 subnet, so that IPv6 clients can reach it. In doubt, it assumes so.
func (a *app) hostsHaveIPv6(ctx context.Context) bool {
	nodes, err := a.ops().Nodes(ctx)
	return err != nil || slices.ContainsFunc(nodes, func(n ops.Node) bool {
		isIPv6 := func(route netip.Prefix) bool { return route.Addr().Is6() }
		return n.Description.VTEP.Is6() || slices.ContainsFunc(n.Description.Routes, isIPv6)
	})
}

// notePrivateAddress notes a private port on one address, which may be a mistyped floating IP.
func (a *app) notePrivateAddress(s model.ServiceSpec) {
	for _, p := range s.Ports {
		if p.IsPrivate() && p.HostRange().IsSingleIP() && !p.HostIP.IsLoopback() {
			a.note(p.HostIP.String() + " is no floating IP, so its ports are private: only a node with that address opens them")
			return
		}
	}
}
