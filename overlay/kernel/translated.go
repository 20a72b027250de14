package kernel

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/overlay"
)

// priorityAfterNAT is after the kernel's hook that runs all chains of type nat, at priority 100 in postrouting.
const priorityAfterNAT = 300

// translatedChain is the name of the host's chain that checks packets after all NAT.
const translatedChain = "translated"

// translatedChains returns the host's chains that check the source addresses with which packets leave it. Each hook
// slows down every packet, so these checks share one, which established connections leave at its first rule:
//
//	translated: ct state established accept
//	            the rules of borrowedVTEPRules
//	            ct state invalid iifname swarmnet0 goto untranslated
//	            ct state new oifname swarmnet0 goto opening
func translatedChains(up Uplink, d overlay.Desired) []nft.Chain {
	untranslated := untranslatedChain(d)
	opening, loopback := loopbackChains(up)
	translated := nft.Chain{Name: translatedChain}
	translated.Base = &nft.Base{Type: "filter", Hook: unix.NF_INET_POST_ROUTING, Priority: priorityAfterNAT}
	translated.Rules = slices.Concat([]nft.Rule{rule(nft.CTEstablished(), nft.Accept())}, borrowedVTEPRules(d), []nft.Rule{
		rule(nft.CTInvalid(), nft.IIFName(HostLink), nft.GotoChain(untranslated.Name)),
		rule(nft.CTNew(), nft.OIFName(HostLink), nft.GotoChain(opening.Name)),
	})
	return []nft.Chain{translated, untranslated, opening, loopback}
}

// untranslatedChain returns the chain for packets that belong to no tracked connection, such as a FIN after conntrack's
// timeout. NAT skips them, so they would leave with a private address. Routed networks need no NAT:
//
//	untranslated: ip saddr ROUTED accept
//	              drop
//
// The fabric is the wrong place for this. It passes packets that only the host finds invalid, and its rules do not see
// those on the fast path.
func untranslatedChain(d overlay.Desired) nft.Chain {
	c := nft.Chain{Name: "untranslated"}
	for _, n := range d.Networks {
		for _, gateway := range n.Addrs {
			if n.Routed {
				c.Rules = append(c.Rules, rule(nft.SaddrIn(gateway), nft.Accept()))
			}
		}
	}
	c.Rules = append(c.Rules, rule(nft.Drop()))
	return c
}

// loopbackChains returns the chains for new connections to the fabric. Package ingress/kernel masquerades loopback
// clients to 169.254.77.1, so policies take that address for loopback. If another program's chain has given it to any
// other client, the connection is dropped:
//
//	opening:  ip saddr 169.254.77.1 goto loopback
//	loopback: iif != 0 drop                             a forwarded packet: the host's own have no input interface
//	          ct original ip saddr 127.0.0.0/8 accept
//	          ct original ip saddr 169.254.77.1 accept  the host itself has connected from that address
//	          drop
func loopbackChains(up Uplink) (opening, loopback nft.Chain) {
	opening, loopback = nft.Chain{Name: "opening"}, nft.Chain{Name: "loopback"}
	loopback.Rules = []nft.Rule{rule(nft.IIFIsNot(0), nft.Drop())}
	for _, p := range up.hostAddrs() {
		if !p.IsValid() {
			continue
		}
		hostEnd, lo := singleIP(p.Addr()), netip.MustParsePrefix("127.0.0.0/8")
		if p.Addr().Is6() {
			lo = singleIP(netip.IPv6Loopback())
		}
		opening.Rules = append(opening.Rules, rule(nft.SaddrIn(hostEnd), nft.GotoChain(loopback.Name)))
		loopback.Rules = append(loopback.Rules,
			rule(nft.CTOriginalSaddrIn(lo), nft.Accept()), rule(nft.CTOriginalSaddrIn(hostEnd), nft.Accept()))
	}
	loopback.Rules = append(loopback.Rules, rule(nft.Drop()))
	return opening, loopback
}

func singleIP(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }
