package kernel

import (
	"context"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// guardedBridge is a subnet of another program's bridge on the host, whose firewall drops packets from the fabric to
// the containers there: see firewall.Chain.GuardedAddrs. Those packets include the replies of published ports.
type guardedBridge struct {
	name    string
	gateway netip.Prefix // the host's address on the bridge
}

// readGuardedBridges returns the bridges with a guarded address. A rule for the whole bridge is ready for its next
// container, whose first packet may be faster than a pass.
func readGuardedBridges(ctx context.Context, cfg Config) (out []guardedBridge, err error) {
	guarded := cfg.GuardedAddrs(ctx)
	if len(guarded) == 0 {
		return nil, nil
	}
	c, err := nl.Open(cfg.HostNS)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	addrs, err := c.LinkAddrs(allLinks)
	if err != nil {
		return nil, err
	}
	links, err := c.Links()
	if err != nil {
		return nil, err
	}
	bridgeNames := map[int]string{}
	for _, l := range links {
		if l.Kind == "bridge" {
			bridgeNames[l.Index] = l.Name
		}
	}
	for _, a := range addrs {
		name, isBridge := bridgeNames[a.Index]
		isOfMember := func(g netip.Addr) bool { return a.Prefix.Contains(g) && g != a.Prefix.Addr() }
		if isBridge && slices.ContainsFunc(guarded, isOfMember) {
			out = append(out, guardedBridge{name, a.Prefix})
		}
	}
	slices.SortFunc(out, func(a, b guardedBridge) int { return a.gateway.Compare(b.gateway) })
	return out, nil
}

// withGuardedClientsTranslated returns the host's table with rules that give the clients on guarded bridges their
// gateway's address. The replies then pass the guard, and a policy for the bridge's subnet still matches:
//
//	clients: iifname docker0 ip saddr 172.17.0.0/16 snat ip to 172.17.0.1
func withGuardedClientsTranslated(t nft.Table, bridges []guardedBridge) nft.Table {
	const afterOtherDestinations = 1 // the first rule accepts the packets that do not go to the fabric
	clients := chainNamed(t, "clients")
	for _, b := range bridges {
		rule := nft.R(nft.INet, nft.IIFName(b.name), nft.SaddrIn(b.gateway.Masked()), nft.SNATTo(b.gateway.Addr()))
		clients.Rules = slices.Insert(clients.Rules, afterOtherDestinations, rule)
	}
	return t
}

// isStuckAtGuard reports whether a connection from a guarded bridge began before the bridge had its rule. It would never
// get a reply. Without its conntrack entry, the client's next packet is translated.
func isStuckAtGuard(cfg Config, bridges []guardedBridge, f nl.Flow) bool {
	keepsSource := f.ReplyDst.Addr() == f.Src.Addr()
	isFromContainer := func(b guardedBridge) bool {
		return b.gateway.Contains(f.Src.Addr()) && f.Src.Addr() != b.gateway.Addr()
	}
	return !f.Replied && keepsSource && slices.Contains(cfg.FabricAddrs, f.ReplySrc.Addr()) &&
		slices.ContainsFunc(bridges, isFromContainer)
}
