package kernel

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// A private port is published only on the host's addresses within a subnet, such as that of a VPN. That subnet is its
// range. The port becomes one port for each of these addresses. They are handled like all ports on one address, and
// share one number in the fabric, their alias (see assignAliases). They admit fewer clients: see privatePortGuard
// and withPrivateClients.

// expandPrivatePorts replaces each private port by one port for each of the host's current addresses in its range. It
// also returns the ranges, with the addresses at which they are open.
func expandPrivatePorts(cfg Config, ports []ingress.Port) ([]ingress.Port, []ingress.PrivateRange, error) {
	if !slices.ContainsFunc(ports, ingress.Port.IsPrivate) {
		return ports, nil, nil
	}
	host, err := interfaceAddrs(cfg)
	if err != nil {
		return nil, nil, err
	}
	opened, ranges := expandPrivatePortsAt(ports, host)
	return opened, ranges, nil
}

// allLinks is the interface index that selects all interfaces.
const allLinks = 0

// interfaceAddrs returns the addresses at which the host may open private ports, sorted. Those of the link to the
// fabric are left out, because all containers reach them. So are floating IPs, which are not the host's own.
func interfaceAddrs(cfg Config) ([]ingress.HostAddr, error) {
	c, err := nl.Open(cfg.HostNS)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	addrs, err := c.LinkAddrs(allLinks) // without floating IPs
	if err != nil {
		return nil, err
	}
	links, err := c.Links()
	if err != nil {
		return nil, err
	}
	names := make(map[int]string, len(links))
	for _, l := range links {
		names[l.Index] = l.Name
	}
	var out []ingress.HostAddr
	for _, a := range addrs {
		addr := a.Prefix.Addr()
		isUsable := addr.IsGlobalUnicast() || addr.IsLoopback()
		if isUsable && names[a.Index] != cfg.HostLink {
			out = append(out, ingress.HostAddr{Addr: addr, Interface: names[a.Index]})
		}
	}
	slices.SortStableFunc(out, func(a, b ingress.HostAddr) int { return a.Addr.Compare(b.Addr) })
	return slices.CompactFunc(out, func(a, b ingress.HostAddr) bool { return a.Addr == b.Addr }), nil
}

// expandPrivatePortsAt is expandPrivatePorts for given addresses.
func expandPrivatePortsAt(ports []ingress.Port, host []ingress.HostAddr) (
	out []ingress.Port, ranges []ingress.PrivateRange,
) {
	taken := map[ingress.PortKey]bool{}
	for _, p := range ports {
		if !p.IsPrivate() {
			taken[p.Key()] = true // it wins over a private port with the same address and number
		}
	}
	rangeIndex := map[netip.Prefix]int{}
	indexByKey := map[ingress.PortKey]int{}
	for _, p := range ports {
		if !p.IsPrivate() {
			out = append(out, p)
			continue
		}
		i, known := rangeIndex[p.Private]
		if !known {
			i = len(ranges)
			rangeIndex[p.Private] = i
			ranges = append(ranges, ingress.PrivateRange{Range: p.Private, At: privatePortAddrs(p, host)})
		}
		ranges[i].Ports = append(ranges[i].Ports, ingress.PortKey{Protocol: p.Protocol, Published: p.Published})
		for _, at := range ranges[i].At {
			p.HostIP = at.Addr
			rival, hasRival := indexByKey[p.Key()]
			switch {
			case taken[p.Key()]: // a port that is not private has this address and number
			case !hasRival:
				indexByKey[p.Key()] = len(out)
				out = append(out, p)
			case len(out[rival].Backends) == 0: // ranges overlap only during a removal: prefer the live service
				out[rival] = p
			}
		}
	}
	return out, ranges
}

// withClosedPrivatePorts adds to the fabric's ports the private ports of the ranges in which the host has no address.
// They accept no new connections. But the address may be gone only for a moment, as when a VPN restarts, and IPVS
// would reset the connections of a port that it loses.
func withClosedPrivatePorts(fabricPorts, all []ingress.Port, ranges []ingress.PrivateRange) []ingress.Port {
	isClosed := map[netip.Prefix]bool{}
	for _, r := range ranges {
		if len(r.At) == 0 {
			isClosed[r.Range] = true
		}
	}
	if len(isClosed) == 0 {
		return fabricPorts
	}
	taken := make(map[protoPort]bool, len(fabricPorts))
	for _, p := range fabricPorts {
		taken[protoPort{p.Protocol, p.Published}] = true
	}
	out := slices.Clip(fabricPorts)
	for _, p := range all {
		if !isClosed[p.Private] {
			continue
		}
		alias, found := findFreeAlias(p.Key(), taken) // the one that it has while it is open
		if !found {
			continue
		}
		taken[protoPort{p.Protocol, alias}] = true
		p.Published = alias
		p.Backends, p.Draining, p.Ranks = nil, slices.Concat(p.Backends, p.Draining), nil
		out = append(out, p)
	}
	return out
}

// privatePortAddrs returns the addresses of the host at which a private port opens.
func privatePortAddrs(p ingress.Port, hostAddrs []ingress.HostAddr) (out []ingress.HostAddr) {
	switch first := p.Private.Addr(); {
	case p.Private.IsSingleIP() && first.IsLoopback(): // the host has all of 127.0.0.0/8, but lists only 127.0.0.1
		return []ingress.HostAddr{{Addr: first, Interface: "lo"}}
	case p.Private.IsSingleIP() && p.Floating: // the address is a floating IP, and interfaceAddrs omits those
		return []ingress.HostAddr{{Addr: first}}
	}
	for _, a := range hostAddrs {
		if p.Private.Contains(a.Addr) {
			out = append(out, a)
		}
	}
	return out
}

// privatePortGuard returns a set and a rule for the host's chain prerouting. They keep out clients that reach a private
// port's address through another interface. Linux accepts packets for any of its addresses on any interface, so a
// neighbour could route such an address to the host.
//
// The rule leaves these packets untranslated. They then reach the chain input of hostTable, which refuses connections
// to bound ports:
//
//	meta l4proto . th dport . ip daddr @private4_at fib daddr . iif type != local accept
//
// All ports on a loopback address are guarded, too, because NAT comes before the kernel's own check for such packets.
func privatePortGuard(ports []ingress.Port, v6 bool) (nft.Set, nft.Rule) {
	key := nft.Concat(nft.TypeProto, nft.TypePort, typeAddr(v6))
	guarded := nft.Set{Name: "private" + familySuffix(v6) + "_at", Key: key, Elems: map[string]string{}}
	for _, p := range ports {
		needsGuard := p.IsPrivate() || p.HostIP.IsLoopback()
		if needsGuard && p.HostIP.Is6() == v6 {
			guarded.Elems[keyProto(p.Protocol)+keyPort(p.Published)+keyAddr(p.HostIP)] = ""
		}
	}
	return guarded, nft.R(nft.INet, nft.NFProto(v6), nft.InProtoPortDaddr(guarded.Name, v6), nft.DaddrNotOfIIF(), nft.Accept())
}

// withRemoteSandboxesSkipped adds rules to hairpinTable, which balances the connections of sandboxes to the ports of
// their own host. A sandbox of another node could reach a private port that way: it can send packets for this host's
// address to this fabric, over the ingress network. The rules leave such packets untranslated. They go on to the host,
// where privatePortGuard applies:
//
//	to_port4:     iifname br-4096 jump from_ingress
//	from_ingress: ether saddr @ingress_members return  a sandbox of this node: go on balancing
//	              accept                               all others: do not translate
func withRemoteSandboxesSkipped(t nft.Table, m ingress.Mesh) nft.Table {
	if m.VNI == 0 {
		return t
	}
	fromIngress := nft.Chain{Name: "from_ingress"}
	addRule(&fromIngress, nft.Ethernet(), nft.In(ingressMembersSet, nft.FieldMAC), nft.Return())
	addRule(&fromIngress, nft.Accept())
	jump := nft.R(nft.INet, nft.IIFName(overlay.BridgeName(m.VNI)), nft.JumpChain(fromIngress.Name))
	for _, v6 := range families {
		toPort := chainNamed(t, toPortChain(v6))
		toPort.Rules = slices.Insert(toPort.Rules, 0, jump)
	}
	t.Chains = append(t.Chains, fromIngress)
	return t
}

// privateBypassFilter returns a function that reports whether a UDP flow that the host has translated bypasses a
// private port: it has the port's number, but does not lead to its alias, or the port does not admit its source.
// Such a flow began before the port was private. UDP flows never end, so its conntrack entry must be deleted.
func privateBypassFilter(ports []ingress.Port) func(nl.Flow) bool {
	isPrivate := map[uint16]bool{}
	byKey := map[ingress.PortKey]ingress.Port{}
	for _, p := range ports {
		if p.IsPrivate() && p.Protocol == model.UDP {
			isPrivate[p.Published] = true
			byKey[p.Key()] = p
		}
	}
	_, aliases := assignAliases(ports)
	return func(f nl.Flow) bool {
		key := ingress.PortKey{Protocol: model.UDP, Published: f.Dst.Port(), HostIP: f.Dst.Addr()}
		isAdmitted := aliases[key] == f.ReplySrc.Port() && byKey[key].AdmitsSource(f.Src.Addr())
		return isPrivate[key.Published] && !isAdmitted
	}
}

// PrivateRanges returns where the private ports are open. It may be called at any time.
func (k *MeshApplier) PrivateRanges() []ingress.PrivateRange {
	if ranges := k.privateRanges.Load(); ranges != nil {
		return *ranges
	}
	return nil
}
