package kernel

import (
	"context"
	"maps"
	"net/netip"

	"github.com/swarmnet/swarmnet/ingress/floating"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/model"
)

// claimants returns the MACs that answer for the addresses of cfg.Claimed, if they are on a link of this host.
func claimants(ctx context.Context, cfg Config) map[netip.Addr][]model.MAC {
	host := floatingkernel.Host{NS: cfg.HostNS, Budget: cfg.ARP}
	view, err := host.Read()
	if err != nil {
		return nil // the other checks of the host report that
	}
	links, addrs := map[int]floating.Link{}, map[int][]netip.Addr{}
	for _, n := range cfg.Claimed {
		if n.Description.OutboundOnly { // its address may be that of another LAN
			continue
		}
		ip := n.Description.VTEP.Unmap()
		if link, _ := view.LinkFor(model.FloatingSpec{IPs: []netip.Addr{ip}}); link.Index != 0 {
			links[link.Index], addrs[link.Index] = link, append(addrs[link.Index], ip)
		}
	}
	all := map[netip.Addr][]model.MAC{}
	for index, link := range links {
		macs, _ := host.Who(ctx, view, link, floating.Query, addrs[index]) // an error leaves them unchecked
		maps.Copy(all, macs)
	}
	return all
}
