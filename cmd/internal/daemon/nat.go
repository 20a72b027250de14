package daemon

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// Behind 1:1 NAT, a node advertises a public address that none of its interfaces has, and binds a local one instead.

// ownNetns is the path with which overlaykernel.ChooseVTEP looks at the daemon's own network namespace. Despite its
// name, that function returns the local address for any advertised one: the address itself, or the one behind it.
const ownNetns = ""

// localAddrs are the addresses that a node binds. Behind 1:1 NAT, they differ from those that it advertises.
type localAddrs struct{ Host, VTEP netip.Addr }

// checkBindable returns an error if an address is not the host's, and cannot be its public address behind NAT either.
func (a addresses) checkBindable() error {
	if _, err := overlaykernel.ChooseVTEP(ownNetns, a.advertisedHost()); err != nil {
		return fmt.Errorf("advertise address %w: correct --advertise-addr", err)
	}
	if _, err := overlaykernel.ChooseVTEP(ownNetns, a.VTEP); err != nil {
		return fmt.Errorf("data path address %w: correct --data-path-addr", err)
	}
	return nil
}

// addrsToBind returns the addresses to bind now.
func (r record) addrsToBind() localAddrs {
	// link is the interface that last had the address. If there is one, the address is not behind NAT. The node then
	// waits for it even if it is missing, because the interface may be a VPN that starts late.
	bindAddrFor := func(advertised netip.Addr, link string) netip.Addr {
		if link == "" && advertised.IsValid() {
			if own, err := overlaykernel.ChooseVTEP(ownNetns, advertised); err == nil {
				return own
			}
		}
		return advertised
	}
	return localAddrs{
		Host: bindAddrFor(advertisedHostOrVTEP(r), r.Links.Advertise),
		VTEP: bindAddrFor(r.Addresses.VTEP, r.Links.DataPath),
	}
}

// natMapping returns a public address of the node and the local one behind it. Both are zero without NAT.
func (a addresses) natMapping(l localAddrs) (public, local netip.Addr) {
	switch {
	case a.advertisedHost() != l.Host:
		return a.advertisedHost(), l.Host
	case a.VTEP != l.VTEP:
		return a.VTEP, l.VTEP
	}
	return public, local
}

// describeNAT returns "PUBLIC to LOCAL" for users, or "" if the node is not behind NAT.
func (m *member) describeNAT() string {
	public, local := m.record().Addresses.natMapping(m.boundAddrs)
	if !public.IsValid() {
		return ""
	}
	return fmt.Sprintf("%s to %s", public, local)
}

// managerDialAddr returns the address to dial for a manager. For the node's own, it avoids NAT, because not every
// gateway sends packets back to their source.
func (a addresses) managerDialAddr(l localAddrs, manager string) string {
	host, port, err := splitHostPort(a.Listen, defaultPort)
	if manager != a.Advertise || l.Host == a.advertisedHost() || err != nil {
		return manager
	}
	if host.IsUnspecified() { // it listens on all addresses, so use l.Host
		host = netip.Addr{}
	}
	return netip.AddrPortFrom(cmp.Or(host, l.Host), port).String()
}

// natFindings uses the probes of other nodes to check that the node's public address reaches this host. There is no
// other way to distinguish a mistyped address from a public one behind NAT.
func natFindings(a addresses, l localAddrs, nodes []doctor.Path) []doctor.Finding {
	public, local := a.natMapping(l)
	if !public.IsValid() {
		return nil
	}
	var probes []doctor.Probe
	for _, n := range nodes {
		probes = append(probes, n.In...) // those from n to this node
	}
	// Only UDP counts, because an answer over TCP may come from another host with that address. Gossip goes to the
	// advertised address, so it proves nothing if only the VTEP is behind NAT.
	arrived := func(p doctor.Probe) bool {
		dataPath := p.Port.For != doctor.ForGossip
		return p.Err == "" && p.Port.Protocol == "udp" && (dataPath || public == a.advertisedHost())
	}
	f := doctor.Finding{Check: "nat", Found: fmt.Sprintf("%s is not on any interface of this host", public)}
	switch {
	case slices.ContainsFunc(probes, arrived):
		f.Verdict, f.Found = doctor.OK, fmt.Sprintf("other nodes reach %s at the public address %s", local, public)
	case len(probes) == 0:
		f.Verdict = doctor.Note
		f.Found += fmt.Sprintf(", and no other node has tested whether NAT forwards it to %s", local)
	default:
		f.Verdict = doctor.Wrong
		f.Found += ", and other nodes cannot reach the host through it"
		f.Cure = fmt.Sprintf("if it is mistyped, restart the daemon with the right --advertise-addr and "+
			"--data-path-addr; otherwise forward the cluster's ports to %s on the NAT gateway, "+
			"or join again with --outbound-only", local)
	}
	return []doctor.Finding{f}
}
