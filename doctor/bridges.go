package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// Bridge is a subnet of one of the node's bridge networks that are not internal.
type Bridge struct {
	Network string
	Subnet  netip.Prefix
	// Members are the addresses of its containers.
	Members []netip.Addr
	// Routed is set if the network is not masqueraded. The host then always sees its addresses.
	Routed bool
}

// Detour is a subnet behind the fabric to which the host uses another route than ours.
type Detour struct {
	Subnet netip.Prefix
	// Device is the interface that gets the packets. It is empty if the route rejects them.
	Device string
	// Route is the destination of the route if that is in the main table. Otherwise a rule selects another table.
	Route netip.Prefix
	// IsConnected is set if the route is that of the device's own subnet, as for a bridge of Docker.
	IsConnected bool
}

// Shadow is a subnet of another interface of the host, whose first addresses our route to a bridge network takes.
type Shadow struct {
	Bridge Bridge
	Device string
	Subnet netip.Prefix
}

// detours reports routes that take precedence over ours.
func detours(f Facts) (out []Finding) {
	for _, d := range f.Detours {
		effect, cure := "published ports and containers get no packets", d.cure()
		if i := slices.IndexFunc(f.Bridges, func(b Bridge) bool { return b.Subnet == d.Subnet }); i >= 0 {
			b := f.Bridges[i]
			effect = "containers on network " + b.Network + " get no replies"
			if d.IsConnected {
				cure = renumber(b.Network, d.Device)
			} else if d.Route.IsValid() {
				cure += "; if the host needs that route, give the network another subnet"
			}
		}
		cause := fmt.Sprintf("the host routes %s to %s", d.Subnet, d.Device)
		if d.Device == "" {
			cause = fmt.Sprintf("a route of the host rejects packets to %s", d.Subnet)
		}
		out = append(out, Finding{"host-route", Wrong, effect + ": " + cause, cure})
	}
	for _, s := range f.Shadows {
		found := fmt.Sprintf("subnet %s of network %s overlaps %s of interface %s: hosts and containers there get no packets",
			s.Bridge.Subnet, s.Bridge.Network, s.Subnet, s.Device)
		out = append(out, Finding{"host-route", Wrong, found, renumber(s.Bridge.Network, s.Device)})
	}
	return out
}

// renumber is the fix for a network that overlaps an interface's own subnet. Deleting that route would cut the interface
// off.
func renumber(network, device string) string {
	return fmt.Sprintf("remove network %s, or the network of %s, and create it again with another subnet; "+
		"for Docker's, run `docker compose down` and `docker compose up`", network, device)
}

func (d Detour) cure() string {
	if d.Route.IsValid() {
		return fmt.Sprintf("`ip route del %s dev %s`", d.Route, d.Device)
	}
	program := "ip"
	if d.Subnet.Addr().Is6() {
		program = "ip -6"
	}
	return fmt.Sprintf("`%s rule add to %s lookup main`, "+
		"and run it again whenever the other routing rules are recreated, as when a VPN reconnects", program, d.Subnet)
}

// MissedRules reports the host's rules for the fabric's address, which do not match the packets of a bridge network. A
// rule is no fault if a rule of the same shape matches instead.
func MissedRules(f Facts) (out []Finding) {
	for _, b := range f.Bridges {
		i := slices.IndexFunc(f.FabricAddrs, func(a netip.Addr) bool { return a.Is6() == b.Subnet.Addr().Is6() })
		if b.Routed || i < 0 {
			continue
		}
		fabric := f.FabricAddrs[i]
		missed := missedBy(f.SourceRules, fabric, b.Subnet)
		if len(missed) == 0 {
			continue
		}
		found := fmt.Sprintf("network %s bypasses %s: its packets come from %s", b.Network, some(missed), b.Subnet)
		cure := fmt.Sprintf("add the same rules for the source %s, because only packets of overlay networks come from %s",
			b.Subnet, fabric)
		out = append(out, Finding{"bridge-nat", Wrong, found, cure})
	}
	return out
}

// missedBy returns the names of the rules for the fabric's address, unless a rule of the same shape covers source.
func missedBy(rules []firewall.SourceRule, fabric netip.Addr, source netip.Prefix) (names []string) {
	covered := map[string]bool{}
	for _, r := range rules {
		if slices.ContainsFunc(r.Sources, func(p netip.Prefix) bool { return within(source, p) }) {
			covered[r.Shape] = true
		}
	}
	for _, r := range rules {
		if aimsAtFabric(r, fabric) && !covered[r.Shape] && !slices.Contains(names, r.Name) {
			names = append(names, r.Name)
		}
	}
	return names
}

func within(inner, outer netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// aimsAtFabric reports whether a rule names the fabric's address or its link, rather than all link-local addresses.
func aimsAtFabric(r firewall.SourceRule, fabric netip.Addr) bool {
	leastBits := 24
	if fabric.Is6() {
		leastBits = 48
	}
	return slices.ContainsFunc(r.Sources, func(p netip.Prefix) bool { return p.Bits() >= leastBits && p.Contains(fabric) })
}
