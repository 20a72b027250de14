package kernel

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor/synprobe"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// hostView has what may explain why the host has not forwarded a packet. What cannot be read is no evidence.
type hostView struct {
	early, translating, incoming, forwarding []firewall.Chain
	translated                               map[netip.AddrPort]netip.AddrPort // the destinations of probes after NAT, by source
}

func readHost(ctx context.Context, seen map[int]synprobe.Seen) *hostView {
	v := &hostView{translated: map[netip.AddrPort]netip.AddrPort{}}
	host, err := nl.Open("")
	if err != nil {
		return v
	}
	defer host.Close()
	v.early, _ = firewallkernel.Chains(host.NS(), firewallkernel.Prerouting)
	v.translating, _ = firewallkernel.NATChains(ctx, host.NS(), firewallkernel.Prerouting)
	v.incoming, _ = firewallkernel.AllChains(ctx, host.NS(), firewallkernel.Input)
	v.forwarding, _ = firewallkernel.AllChains(ctx, host.NS(), firewallkernel.Forward)
	probes := map[netip.AddrPort]netip.AddrPort{}
	for _, s := range seen {
		probes[s[0].From] = s[0].To
	}
	_ = host.EachFlow(func(f nl.Flow) {
		if probes[f.Src] == f.Dst && f.Translated() {
			v.translated[f.Src] = f.ReplySrc
		}
	})
	return v
}

// fabricAddr returns the address to which the host should forward a probe.
func fabricAddr(p synprobe.Packet) netip.Addr {
	if p.From.Addr().Is6() {
		return overlaykernel.DefaultUplink().Fabric6.Addr()
	}
	return overlaykernel.DefaultUplink().Fabric4.Addr()
}

// restricts reports whether a rule closes the port of a probe, so that its loss is no fault.
func (v *hostView) restricts(p synprobe.Packet) bool {
	host, err := nl.Open("")
	if err != nil {
		return false
	}
	defer host.Close()
	link, _ := host.LinkByIndex(p.Link)
	rules := firewall.Host{Arriving: v.early, Incoming: v.incoming, Forwarding: v.forwarding,
		Outside: link.Name, Link: overlaykernel.HostLink}
	return rules.Restriction(firewall.Published{Protocol: "tcp", Number: p.To.Port(), HostIP: p.To.Addr(),
		To: netip.AddrPortFrom(fabricAddr(p), p.To.Port())}) != ""
}

// explain returns the cause for the loss of a probe, which has arrived as p, or nil.
func (v *hostView) explain(hop synprobe.Hop, p synprobe.Packet) *pb.PortRule {
	host, err := nl.Open("")
	if err != nil {
		return nil
	}
	defer host.Close()
	link, _ := host.LinkByIndex(p.Link)
	from, to := p.From.Addr(), fabricAddr(p)
	other, isTracked := v.translated[p.From]
	if isTracked && other.Addr() != to {
		return &pb.PortRule{Certain: true, Cause: "a NAT rule of the host sends them to " + other.String(), Cure: natCure}
	}
	packet := firewall.Packet{
		IIF: link.Name, OIF: overlaykernel.HostLink, Translated: true, Proto: unix.IPPROTO_TCP, Port: p.To.Port(),
	}
	if hop != synprobe.Host {
		from, to, packet.IIF, packet.OIF = to, from, packet.OIF, packet.IIF
	}
	if dev, _, err := host.RouteTo(to, from, packet.IIF); dev != packet.OIF {
		cause := fmt.Sprintf("the host routes them to %s instead of %s", dev, packet.OIF)
		if err != nil {
			cause = fmt.Sprintf("the host has no usable route for them (%v)", err)
		}
		return &pb.PortRule{Certain: true, Cause: cause, Cure: fmt.Sprintf(
			"correct the routing until `ip route get %s from %s iif %s` shows %s: check `ip rule`, "+
				"`ip route show table all`, and the sysctls forwarding and rp_filter of %[3]s", to, from, packet.IIF,
			packet.OIF)}
	}
	if hop != synprobe.Host { // package firewall only knows about the first packet of a connection
		return nil
	}
	drop := v.rule(packet, from)
	if drop.GetCertain() || isTracked {
		return drop
	}
	return cmp.Or(v.natRule(packet, from), drop)
}

const natCure = "find that rule with `iptables -t nat -S` or `nft list ruleset`, and delete it"

// natRule returns a rule that sends a packet to another host, or nil. A host that is no router drops the packet then,
// so conntrack has no entry for it.
func (v *hostView) natRule(p firewall.Packet, from netip.Addr) *pb.PortRule {
	p.OIF, p.Translated = "", false
	for _, c := range v.translating {
		if rule := c.BlameNAT(p); rule != "" && c.Filters(from) {
			return &pb.PortRule{Certain: true, Cause: "a NAT rule of the host sends them elsewhere: " + rule, Cure: natCure}
		}
	}
	return nil
}

// rule returns a rule that drops a packet for certain, or else one that may.
func (v *hostView) rule(p firewall.Packet, from netip.Addr) (possible *pb.PortRule) {
	arriving := p
	arriving.OIF, arriving.Translated = "", false
	for i, c := range slices.Concat(v.early, v.forwarding, v.incoming) {
		if i >= len(v.early)+len(v.forwarding) {
			p = arriving
		}
		const cure = "to open the port, find that rule with `nft -a list ruleset` and delete it with " +
			"`nft delete rule FAMILY TABLE CHAIN handle NUMBER`, or with `iptables -D` if iptables added it; " +
			"to restrict the port to some clients, see docs/operate/production.md#firewall"
		switch cause, certain := c.Blame(p); {
		case cause == "" || !c.Filters(from):
		case certain:
			return &pb.PortRule{Certain: true, Cause: "dropped by " + cause, Cure: cure}
		case possible == nil:
			possible = &pb.PortRule{Cause: "perhaps dropped by " + cause + ", which has conditions", Cure: cure}
		}
	}
	return possible
}
