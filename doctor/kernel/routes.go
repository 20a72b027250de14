package kernel

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// detours returns the route or neighbour entry that keeps packets from another host, if there is one.
func detours(cfg Config, to netip.Addr) []firewall.Block {
	host, err := nl.Open(cfg.HostNS)
	if err != nil {
		return nil
	}
	defer host.Close()
	underlay, _ := (&observer{cfg: cfg}).underlay(host)
	link, ok, _ := host.Link(underlay.Name)
	if !ok || !to.IsValid() {
		return nil
	}
	subnets, _ := host.Addrs(link.Index)
	near := slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(to) })
	static, _ := host.Neighs(link.Index)
	i := slices.IndexFunc(static, func(n nl.Neigh) bool { return n.Addr == to })
	b := firewall.Block{Certain: true,
		Cure: fmt.Sprintf("check `ip route get %s`, `ip rule` and `ip route show table all`; "+
			"then remove the wrong route with `ip route del`, or add the missing one", to)}
	switch dev, gateway, err := host.RouteTo(to, netip.Addr{}, ""); {
	case errors.Is(err, unix.ENETUNREACH):
		b.Cause = fmt.Sprintf("the routing table, which has no route to %s", to)
		b.Cure = fmt.Sprintf("add the route with `ip route add %s via GATEWAY`; if there is one, check `ip rule`", to)
	case err != nil:
		b.Cause = fmt.Sprintf("a blackhole, prohibit or unreachable route to %s", to)
		b.Cure = fmt.Sprintf("find it with `ip route show table all match %s` or `ip rule`, "+
			"and remove it with `ip route del` or `ip rule del`", to)
	case near && dev != link.Name && dev != "lo":
		b.Cause = fmt.Sprintf("a route to %s over %s instead of %s", to, dev, link.Name)
	case near && gateway.IsValid():
		b.Cause, b.Certain = fmt.Sprintf("a route to the on-link address %s via the gateway %s", to, gateway), false
	case i >= 0:
		b.Cause, b.Certain = fmt.Sprintf("a static ARP or NDP entry for %s with MAC %s", to, static[i].MAC), false
		b.Cure = fmt.Sprintf("if that MAC is wrong, `ip neigh del %s dev %s`", to, link.Name)
	case host.HasIPsecTo(to):
		b.Cause, b.Certain = fmt.Sprintf("an IPsec policy for %s", to), false
		b.Cure = "look in `ip xfrm policy` for a policy that has no key in `ip xfrm state`, " +
			"and remove it with `ip xfrm policy delete`; Docker Swarm's encrypted networks leave such policies behind"
	default:
		return nil
	}
	return []firewall.Block{b}
}

// defaultLink returns the interface of the default route. It asks the kernel for routes to addresses that no network
// uses (RFC 5737, RFC 9637).
func defaultLink(host *nl.Conn) (name string, exists bool) {
	for _, far := range []string{"203.0.113.213", "3fff::1"} {
		if name, _, err := host.RouteTo(netip.MustParseAddr(far), netip.Addr{}, ""); err == nil {
			return name, true
		}
	}
	return "", false
}
