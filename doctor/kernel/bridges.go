package kernel

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// ObserveSourceRules returns only the facts that doctor.MissedRules needs.
func ObserveSourceRules(ctx context.Context, cfg Config) (doctor.Facts, error) {
	f := doctor.Facts{Bridges: cfg.Bridges, FabricAddrs: []netip.Addr{fabricAddr(false), fabricAddr(true)}}
	host, err := nl.Open(cfg.HostNS)
	if err != nil {
		return f, err
	}
	defer host.Close()
	f.SourceRules, err = sourceRules(ctx, host, cfg.Bridges)
	return f, err
}

// sourceRules returns the firewall rules and routing rules that select packets from the fabric by their source.
func sourceRules(ctx context.Context, host *nl.Conn, bridges []doctor.Bridge) ([]firewall.SourceRule, error) {
	if len(bridges) == 0 {
		return nil, nil
	}
	wanted := []netip.Prefix{overlaykernel.DefaultUplink().Fabric4, overlaykernel.DefaultUplink().Fabric6}
	for _, b := range bridges {
		wanted = append(wanted, b.Subnet)
	}
	out := firewallkernel.SourceRules(ctx, host.NS(), overlaykernel.HostLink, wanted)
	routing, err := host.ForwardingRules(overlaykernel.HostLink)
	for _, r := range routing {
		out = append(out, firewall.SourceRule{
			Name:    fmt.Sprintf("the `ip rule` %d from %s", r.Priority, r.From),
			Sources: []netip.Prefix{r.From}, Shape: fmt.Sprint(r.To, r.Mark, r.Table),
		})
	}
	return out, err
}

// fabricDetours looks up the host's routes to the fabric's address and to the containers on bridges.
func fabricDetours(host *nl.Conn, bridges []doctor.Bridge) (out []doctor.Detour, err error) {
	link, exists, err := host.Link(overlaykernel.HostLink)
	if err != nil || !exists || !link.Up {
		return nil, err
	}
	ours, err := host.RoutesOf(0, link.Index)
	if err != nil {
		return nil, err
	}
	uplink := overlaykernel.DefaultUplink().Fabric4
	targets := []doctor.Bridge{{Subnet: uplink.Masked(), Members: []netip.Addr{uplink.Addr()}}}
	for _, b := range bridges {
		// The daemon adds the route with the first container, and reports it if that fails.
		if slices.ContainsFunc(ours, func(r nl.Route) bool { return r.Dst == b.Subnet }) {
			targets = append(targets, b)
		}
	}
	for _, b := range targets {
		for _, member := range b.Members {
			if device, _, _ := host.RouteTo(member, netip.Addr{}, ""); device != overlaykernel.HostLink {
				route := rivalRoute(host, b.Subnet, member, device)
				isOfDevice := func(a deviceAddr) bool { return a.device == device && a.prefix.Masked() == route }
				out = append(out, doctor.Detour{
					Subnet: b.Subnet, Device: device, Route: route, IsConnected: slices.ContainsFunc(deviceAddrs(host), isOfDevice),
				})
				break
			}
		}
	}
	return out, nil
}

// rivalRoute returns the route of the main table that leads a member of the subnet to a device, or the zero Prefix.
func rivalRoute(host *nl.Conn, subnet netip.Prefix, member netip.Addr, device string) (rival netip.Prefix) {
	link, exists, _ := host.Link(device)
	if !exists {
		return rival
	}
	_ = host.EachRoute(func() { rival = netip.Prefix{} }, func(r nl.Route) { // after an error, a rule gets the blame
		beatsOurs := r.Dst.Bits() >= subnet.Bits() && r.Dst.Contains(member)
		if beatsOurs && r.Index == link.Index && r.Dst.Bits() > rival.Bits() {
			rival = r.Dst
		}
	})
	return rival
}

type deviceAddr struct {
	device string
	prefix netip.Prefix
}

// deviceAddrs returns the addresses of the host's interfaces, or none if they cannot be read.
func deviceAddrs(host *nl.Conn) (out []deviceAddr) {
	links, _ := host.Links()
	addrs, _ := host.LinkAddrs(0)
	for _, a := range addrs {
		if i := slices.IndexFunc(links, func(l nl.Link) bool { return l.Index == a.Index }); i >= 0 {
			out = append(out, deviceAddr{links[i].Name, a.Prefix})
		}
	}
	return out
}

// shadowedSubnets returns the wider subnets of interfaces whose own address lies in a bridge network with containers. Our
// narrower route then takes the packets for the interface's neighbours.
func shadowedSubnets(host *nl.Conn, bridges []doctor.Bridge) (out []doctor.Shadow) {
	if len(bridges) == 0 {
		return nil
	}
	for _, a := range deviceAddrs(host) {
		for _, b := range bridges {
			if len(b.Members) > 0 && a.prefix.Bits() < b.Subnet.Bits() && b.Subnet.Contains(a.prefix.Addr()) {
				out = append(out, doctor.Shadow{Bridge: b, Device: a.device, Subnet: a.prefix.Masked()})
			}
		}
	}
	return out
}
