package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/firewall"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// privatePorts says where the private ports are open. A node without an address in their range is healthy.
func privatePorts(f Facts) (out []Finding) {
	for _, r := range f.Objects.Private {
		where := fmt.Sprintf("closed, because this node has no address in %s", r.Range)
		if len(r.At) > 0 {
			where = "open only at " + strings.Join(ordered.Map(r.At, ingress.HostAddr.String), ", ")
		}
		ports := some(ordered.Map(r.Ports, ingress.PortKey.String))
		out = append(out, Finding{"private-port", OK, ports + ": " + where, ""})
	}
	return out
}

// privatePortsOfOthers notes that a neighbour can use this host as a router to the private ports of other nodes. Its
// packets then arrive there on the interface that has the port's address, so those nodes admit them.
func privatePortsOfOthers(f Facts) (out []Finding) {
	outside := f.outside()
	for _, r := range f.Objects.Private {
		for _, link := range f.Objects.PrivateLinks[r.Range] {
			isDropped := func(p ingress.PortKey) bool { return !f.forwardsTo(link, r.Range.Addr(), p) }
			open := slices.DeleteFunc(slices.Clone(r.Ports), isDropped)
			leadsInside := link != outside && link != f.HostLink && link != "lo"
			if !leadsInside || len(open) == 0 {
				continue
			}
			found := fmt.Sprintf("%s: another machine on %s may reach other nodes in %s through this host, "+
				"which forwards its packets to %s", some(ordered.Map(open, ingress.PortKey.String)), outside,
				r.Range, link)
			cure := fmt.Sprintf("`nft 'add table inet private; "+
				"add chain inet private forwarding { type filter hook forward priority 0; }; "+
				"add rule inet private forwarding ct state established,related accept; "+
				"add rule inet private forwarding iifname %q oifname %q drop'` "+
				"stops that until a reboot; to keep it, add these rules to the host's firewall", outside, link)
			out = append(out, Finding{"private-port", Note, found, cure})
		}
	}
	return out
}

// forwardsTo reports whether the host forwards new connections from the outside to a port behind an interface.
func (f Facts) forwardsTo(link string, addr netip.Addr, p ingress.PortKey) bool {
	forwards := f.Forward == "1" || f.ForwardsByLink
	if addr.Is6() {
		forwards = f.Forward6 == "1"
	}
	packet := firewall.Port{Number: p.Published, Protocol: p.Protocol.String()}.Packet(f.outside())
	packet.OIF, packet.Destination = link, addr
	drops := func(c firewall.Chain) bool { return c.Filters(addr) && c.Drops(packet) }
	return forwards && !slices.ContainsFunc(f.Forwarding, drops)
}

// hasOutside reports whether the address of a private port is on the interface of clients from the internet.
func (f Facts) hasOutside(addr netip.Addr) bool {
	outside := ingress.HostAddr{Addr: addr, Interface: f.outside()}
	return slices.ContainsFunc(f.Objects.Private, func(r ingress.PrivateRange) bool { return slices.Contains(r.At, outside) })
}
