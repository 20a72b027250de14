package firewall

import (
	"net/netip"
	"strings"
)

// GuardedAddrs returns the addresses to which the chain drops all packets that arrive on link. Since version 28.2,
// Docker has such a rule for each container, before NAT:
//
//	-t raw -A PREROUTING -d 172.17.0.2/32 ! -i docker0 -j DROP
//
// The rule also drops the replies to the container's own connections, unless their source was translated.
func (c Chain) GuardedAddrs(link string) (guarded []netip.Addr) {
	isAccepted := map[netip.Addr]bool{}
	for _, r := range c.Rules {
		to := r.Destination.Addr()
		may, sure := r.matches(Packet{IIF: link, Destination: to})
		isForOneAddr := r.Destination.IsSingleIP() && r.Proto == 0 && !r.BySource
		switch {
		case sure && r.Action == Accept: // no later rule sees the link's packets
			return guarded
		case !may || !isForOneAddr:
		case r.Action == Accept: // Docker's option trusted_host_interfaces
			isAccepted[to] = true
		case r.Action == Drop && r.admitsSomeInterface() && !isAccepted[to]:
			guarded = append(guarded, to)
		}
	}
	return guarded
}

// admitsSomeInterface reports whether a rule has a negated input interface. Other rules for one address are bans, and
// the host's uplink may be a bridge, too.
func (r Rule) admitsSomeInterface() bool { return strings.HasPrefix(r.IIF, "!") }
