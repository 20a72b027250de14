package kernel

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// priorityFirstNAT is the lowest priority that the kernel allows for a chain of type nat. The kernel runs all such
// chains from one hook of its own, at priority 100 in postrouting.
const priorityFirstNAT = -199

// clientsChain returns the host's chain that decides on the source address of connections to the fabric. Tasks must see
// the client's real address. The first chain that translates a source decides, in nftables and iptables alike. So the
// last rule "translates" the source to itself, which keeps the masquerade rules of other programs from applying:
//
//	clients: oifname != swarmnet0 accept
//	         ip saddr 127.0.0.0/8 masquerade
//	         iifname swarmnet0 snat ip to ct original ip daddr
//	         snat ip to ip saddr
//
// swarmnet0 is the host's end of the link to the fabric, and has the address 169.254.77.1. The third rule is for a
// sandbox that connects to its own host. The fabric has masqueraded its packets to the fabric's own address, and would
// not accept them back with that source. They get the host address that the sandbox connected to instead, so that the
// replies pass the host.
//
// Loopback clients are masqueraded to 169.254.77.1, so policies take that address for loopback. Package overlay/kernel
// drops the connections of any other client to which another program's chain has given it.
func clientsChain(cfg Config) nft.Chain {
	clients := nft.Chain{Name: "clients", Base: baseChain("nat", unix.NF_INET_POST_ROUTING, priorityFirstNAT)}
	addRule(&clients, nft.OIFNot(cfg.HostLink), nft.Accept())
	for _, a := range cfg.HostAddrs { // the addresses of swarmnet0, one for each family
		v6, lo := a.Is6(), netip.MustParsePrefix("127.0.0.0/8")
		if v6 {
			lo = netip.MustParsePrefix("::1/128")
		}
		addRule(&clients, nft.SaddrIn(lo), nft.Masquerade())
		addRule(&clients, nft.NFProto(v6), nft.IIFName(cfg.HostLink), nft.SNATToOriginalDaddr(v6))
		addRule(&clients, nft.NFProto(v6), nft.KeepSaddr(v6))
	}
	return clients
}
