package kernel

import (
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/overlay"
)

// The members (sandboxes) of node-local networks keep their addresses through the fabric, the node's router namespace,
// and the host masquerades them. So the host's filters, routing rules and source NAT see their subnets, as they do with
// Docker.

// priorityAfterOtherNAT lets a source NAT of the administrator come first, which has the priority 100.
const priorityAfterOtherNAT = 110

// isMasqueradedByHost reports whether a network is masqueraded by the host. Routed networks are never masqueraded.
func isMasqueradedByHost(n overlay.Network) bool { return n.VNI.Local() && !n.Routed }

// withBridgesMasqueraded returns the host's table with chains that masquerade node-local networks:
//
//	bridges: iifname != swarmnet0 accept
//	         ip saddr SUBNET goto leaving
//	leaving: oifname != swarmnet0 masquerade
func withBridgesMasqueraded(t nft.Table, d overlay.Desired) nft.Table {
	leaving := nft.Chain{Name: "leaving", Rules: masqueradeRules(nft.OIFNot(HostLink))}
	bridges := nft.Chain{Name: "bridges", Rules: []nft.Rule{rule(nft.IIFNot(HostLink), nft.Accept())}}
	bridges.Base = &nft.Base{Type: "nat", Hook: unix.NF_INET_POST_ROUTING, Priority: priorityAfterOtherNAT}
	for _, n := range d.Networks {
		if !isMasqueradedByHost(n) {
			continue
		}
		for _, gateway := range n.Addrs {
			bridges.Rules = append(bridges.Rules, rule(nft.SaddrIn(gateway.Masked()), nft.GotoChain(leaving.Name)))
		}
	}
	t.Chains = append(t.Chains, bridges, leaving)
	return t
}

// keepSourceRules returns the fabric's postrouting rules for the networks whose members keep their addresses, and the
// chains of these rules:
//
//	postrouting: iifname br-ROUTED ip saddr SUBNET accept
//	             iifname br-LOCAL ip saddr SUBNET goto members4
//	members4:    meta mark & 0x80000 != 0 snat ip to ip saddr : 32768-65535 fully-random
//	             accept
//
// Other sources on these bridges are masqueraded by later rules, so a member cannot send with the address of a node or
// of another network.
//
// The mark is TakenPortMark: the node needs the source port itself. members4 then changes only the port. If it changed
// the address, too, a member could evade the host's rules for its subnet by sending from such a port.
func keepSourceRules(d overlay.Desired) (rules []nft.Rule, chains []nft.Chain) {
	membersChain := map[bool]string{false: "members4", true: "members6"} // by Is6
	for _, n := range d.Networks {
		for _, gateway := range n.Addrs {
			fromMember := []nft.Part{nft.IIFName(overlay.BridgeName(n.VNI)), nft.SaddrIn(gateway.Masked())}
			switch {
			case n.Routed:
				rules = append(rules, rule(append(fromMember, nft.Accept())...))
			case isMasqueradedByHost(n):
				rules = append(rules, rule(append(fromMember, nft.GotoChain(membersChain[gateway.Addr().Is6()]))...))
			}
		}
	}
	for _, v6 := range []bool{false, true} {
		moves := takenPortRules(d, nft.RandomSport(v6, firstNATPort, math.MaxUint16), nft.NFProto(v6))
		chains = append(chains, nft.Chain{Name: membersChain[v6], Rules: slices.Concat(moves, []nft.Rule{rule(nft.Accept())})})
	}
	return rules, chains
}
