package kernel

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// ObservePorts returns the facts that doctor.ClosedPorts needs about ports, which need not be published yet. It takes a
// port on all addresses for one of IPv4. What it cannot read is missing.
func ObservePorts(incoming []firewall.Chain, ports []model.PortSpec) (f doctor.Facts) {
	if len(incoming) == 0 {
		return f
	}
	host, err := nl.Open("")
	if err != nil {
		return f
	}
	defer host.Close()
	f.Incoming, f.HostLink = incoming, overlaykernel.HostLink
	if slices.ContainsFunc(incoming, firewall.Chain.IsStrict) { // otherwise, a deploy need not wait for these chains
		f.Forwarding, _ = firewallkernel.Chains(host.NS(), firewallkernel.Forward)
		f.Outgoing, _ = firewallkernel.Chains(host.NS(), firewallkernel.Output)
	}
	f.DefaultLink, _ = defaultLink(host)
	f.LinkOfAddr = linksOfAddrs(host)
	add := func(p model.PortSpec, at netip.Addr) {
		f.Published = append(f.Published, firewall.Published{Protocol: p.Protocol.String(), Number: p.Published, HostIP: at,
			Private: p.IsPrivate(), To: netip.AddrPortFrom(fabricAddr(p.HostIP.Is6()), p.Published)})
	}
	for _, p := range ports {
		switch {
		case p.Published == 0:
		case p.IsPrivate():
			for addr := range f.LinkOfAddr {
				if p.HostRange().Contains(addr) {
					add(p, addr)
				}
			}
		case p.HostIP.IsUnspecified():
			add(p, netip.Addr{})
		default:
			add(p, p.HostIP)
		}
	}
	return f
}

// linksOfAddrs returns the interface of each of the host's addresses.
func linksOfAddrs(host *nl.Conn) map[netip.Addr]string {
	links, _ := host.Links() // without them, a port counts as on the default route's interface
	addrs, _ := host.LinkAddrs(0)
	names := map[int]string{}
	for _, l := range links {
		names[l.Index] = l.Name
	}
	out := map[netip.Addr]string{}
	for _, a := range addrs {
		out[a.Prefix.Addr()] = names[a.Index]
	}
	return out
}
