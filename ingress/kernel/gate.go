package kernel

import (
	"slices"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// withGate returns the host's table with rules that translate a connection from another machine only if the gate of
// package ingress/firewall/kernel has admitted it. The gate's chains run between these two. So no port is open while the gate
// is missing.
//
//	first:      iifname swarmnet0 accept  # a container of this node
//	            meta l4proto . th dport @published4 fib daddr type local meta priority set UNCHECKED accept
//	            the same with @held and @held4     # the host's rules also apply to ports without backends
//	            meta l4proto . th dport . ip daddr @held4_at meta priority set UNCHECKED
//	prerouting: meta priority UNCHECKED accept
//	            meta priority REFUSED accept
//	input:      meta priority UNCHECKED ct status ! dnat drop
//	            the same with REFUSED
//
// A marked packet meets the host's own rules first, which refuse it in their way. If they accept it, they and the gate
// disagree, as they do for a moment after each change. The packet is then dropped before conntrack confirms it. So its
// client tries again, and no untranslated entry keeps its later packets from the port.
func withGate(t nft.Table, cfg Config) nft.Table {
	first, pre := chainNamed(t, "first"), chainNamed(t, "prerouting")
	addRule(first, nft.IIFName(cfg.HostLink), nft.Accept())
	for _, a := range cfg.FabricAddrs {
		family, suffix, submit := nft.NFProto(a.Is6()), familySuffix(a.Is6()), nft.SetPriority(firewall.Unchecked)
		for _, ports := range []string{"published" + suffix, "held", "held" + suffix} {
			if slices.ContainsFunc(t.Sets, func(s nft.Set) bool { return s.Name == ports }) {
				addRule(first, family, nft.In(ports, nft.FieldProto, nft.FieldPort), nft.DaddrLocal(), submit, nft.Accept())
			}
		}
		addRule(first, family, nft.InProtoPortDaddr("held"+suffix+"_at", a.Is6()), submit)
	}
	pre.Rules = slices.Insert(pre.Rules, 0,
		nft.R(nft.INet, nft.PriorityIs(firewall.Unchecked), nft.Accept()),
		nft.R(nft.INet, nft.PriorityIs(firewall.Refused), nft.Accept()))
	const afterLoopbackGuard = 1
	in := chainNamed(t, "input")
	for _, mark := range []uint32{firewall.Unchecked, firewall.Refused} {
		// Another program may have redirected the packet to a port of its own.
		drop := nft.R(nft.INet, nft.PriorityIs(mark), nft.CTNotDNAT(), nft.Live(), nft.Drop())
		in.Rules = slices.Insert(in.Rules, afterLoopbackGuard, drop)
	}
	return t
}
