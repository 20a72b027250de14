package privateports

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet"
)

// With 1:1 NAT, packets from the internet arrive for a node's private address, on the interface that has it. So they
// reach a port that is restricted to that address, and only their source tells them from those of the private network.

// MappedAddrs returns the addresses of a node to which NAT may map a public IP.
func MappedAddrs(d swarmnet.NodeDescription) (addrs []netip.Addr) {
	if d.LocalAddr.IsValid() && d.LocalAddr != d.VTEP { // it advertises the public IP
		addrs = append(addrs, d.LocalAddr)
	}
	if d.CloudAddr.IsValid() {
		addrs = append(addrs, d.CloudAddr)
	}
	return addrs
}

// OfServiceBehindNAT warns if the internet may reach restricted ports of a service. mapped has the MappedAddrs of nodes.
func OfServiceBehindNAT(s swarmnet.ServiceSpec, mapped []netip.Addr) []Warning {
	found := describeMapped("service "+s.Name, s.Ports, mapped)
	switch {
	case found == "" || !admitsAnyone(s):
		return nil
	case hasPublicPort(s):
		const fix = "--allow-from would also close its public ports, so " + useOtherAddress
		return []Warning{{Found: found, Fix: fix, FileFix: fix}}
	}
	return []Warning{policyWarning(s, found, intendedClients(s), false)}
}

// OfContainerBehindNAT is OfServiceBehindNAT for a standalone container, which has no policy.
func OfContainerBehindNAT(s swarmnet.SandboxSpec, mapped []netip.Addr) []Warning {
	found := describeMapped("container "+s.Name, s.Ports, mapped)
	if found == "" {
		return nil
	}
	return []Warning{{Found: found, Fix: useOtherAddress, FileFix: useOtherAddress}}
}

const useOtherAddress = "publish on 127.0.0.1 or a VPN's address instead, or close the port in the cloud's firewall"

// describeMapped returns a sentence about the restricted ports that are open at a mapped address, or "" if none is.
func describeMapped(owner string, ports []swarmnet.PortSpec, mapped []netip.Addr) string {
	var exposed []swarmnet.PortSpec
	for _, p := range ports {
		if IsRestricted(p) && slices.ContainsFunc(mapped, p.HostRange().Contains) {
			exposed = append(exposed, p)
		}
	}
	if len(exposed) == 0 {
		return ""
	}
	return fmt.Sprintf("the internet may reach %s of %s, because 1:1 NAT can map a node's public IP to %s",
		Describe(exposed), owner, mappedText(exposed))
}

func mappedText(exposed []swarmnet.PortSpec) string {
	isRange := func(p swarmnet.PortSpec) bool { return !p.HostRange().IsSingleIP() }
	if slices.ContainsFunc(exposed, isRange) {
		return "its address in " + addresses(exposed)
	}
	return addresses(exposed)
}
