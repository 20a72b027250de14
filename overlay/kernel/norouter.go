package kernel

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/overlay"
)

// priorityFirstNAT is the lowest priority that the kernel allows for a chain of type nat.
const priorityFirstNAT = -199

// withoutRouting returns the host's table with rules that drop forwarded packets of some families, unless they pass
// swarmnet0. A chain at the forward hook would slow down every packet. So the rules are at postrouting, where they see
// only packets of connections that are not established:
//
//	before_nat, translated: oifname != swarmnet0 iif != 0 iifname != swarmnet0 goto routed
//	routed:                 meta nfproto ipv6 accept      for a family that the host routes on purpose
//	                        meta priority ROUTABLE accept for a floating IP that has just moved
//	                        fib saddr type local accept
//	                        ip daddr 224.0.0.0/4 accept   and the other addresses that no router forwards
//	                        drop
//
// Most of the host's own packets have no input interface there, and neither have frames that a bridge switches. But the
// outer packets of tunnels have one, and so have those of NDP, MLD and IGMP. The accept rules of routed are for them.
// before_nat sees a forwarded packet before a masquerade gives it a local address. translated sees those that NAT skips.
//
// IPv6, unlike IPv4, forwards a packet that claims the host's own address. That is dropped when it arrives:
//
//	arriving: meta nfproto ipv6 fib saddr type local fib daddr type unicast drop
//
// The drops have the condition nft.Live, so that a saved copy of the table does not stop a later router.
func withoutRouting(t nft.Table, closed families) nft.Table {
	if closed == (families{}) {
		return t
	}
	routed := nft.Chain{Name: "routed"}
	if !closed.ipv4 || !closed.ipv6 {
		routed.Rules = []nft.Rule{rule(nft.NFProto(!closed.ipv6), nft.Accept())}
	}
	routed.Rules = append(routed.Rules,
		rule(nft.PriorityIs(overlay.Routable), nft.Accept()),
		rule(nft.SaddrLocal(), nft.Accept()),
		rule(nft.DaddrIn(netip.MustParsePrefix("224.0.0.0/4")), nft.Accept()),
		rule(nft.DaddrIn(netip.MustParsePrefix("ff00::/8")), nft.Accept()),
		rule(nft.SaddrIn(netip.MustParsePrefix("fe80::/10")), nft.Accept()),
		rule(nft.Live(), nft.Drop()))
	toRouted := rule(nft.OIFNot(HostLink), nft.IIFIsNot(0), nft.IIFNot(HostLink), nft.GotoChain(routed.Name))
	translated := &t.Chains[slices.IndexFunc(t.Chains, func(c nft.Chain) bool { return c.Name == translatedChain })]
	translated.Rules = append(translated.Rules, toRouted)
	t.Sets = append(t.Sets, nft.LiveSet())
	t.Chains = append(t.Chains, routed, firstNATChain("before_nat", unix.NF_INET_POST_ROUTING, toRouted))
	if closed.ipv6 {
		forged := rule(nft.NFProto(true), nft.SaddrLocal(), nft.DaddrUnicast(), nft.Live(), nft.Drop())
		t.Chains = append(t.Chains, firstNATChain("arriving", unix.NF_INET_PRE_ROUTING, forged))
	}
	return t
}

// firstNATChain returns a chain that sees the first packet of each connection at a hook, before any translation there.
func firstNATChain(name string, hook uint32, rules ...nft.Rule) nft.Chain {
	return nft.Chain{Name: name, Base: &nft.Base{Type: "nat", Hook: hook, Priority: priorityFirstNAT}, Rules: rules}
}
