package kernel

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/spec/underlay"
)

// publicRanges returns the ranges that admit further sources than underlay.PrivateRanges, sorted.
func publicRanges(ports []ingress.Port) (out []netip.Prefix) {
	for _, p := range ports {
		if p.ChecksSources() && !ingress.IsInPrivateSpace(p.Private) {
			out = append(out, p.Private)
		}
	}
	slices.SortFunc(out, netip.Prefix.Compare)
	return slices.Compact(out)
}

// withPrivateClients returns the host's table with rules that leave the packets of other clients untranslated, as
// privatePortGuard does:
//
//	prerouting:      meta l4proto . th dport . ip daddr @checked4_at jump private_clients
//	private_clients: ip saddr 10.0.0.0/8 return                                    and the rest of underlay.PrivateRanges
//	                 ip saddr RANGE meta l4proto . th dport . ip daddr @in_RANGE return
//	                 accept
//
// ranges are the publicRanges of all ports, because ports may be only those that have changed: see trimHostInputs.
func withPrivateClients(t nft.Table, ports []ingress.Port, ranges []netip.Prefix) nft.Table {
	setOf := func(name string, v6 bool, isMember func(ingress.Port) bool) nft.Part {
		set := nft.Set{Name: name, Key: nft.Concat(nft.TypeProto, nft.TypePort, typeAddr(v6)), Elems: map[string]string{}}
		for _, p := range ports {
			if p.ChecksSources() && isMember(p) {
				set.Elems[keyProto(p.Protocol)+keyPort(p.Published)+keyAddr(p.HostIP)] = ""
			}
		}
		t.Sets = append(t.Sets, set)
		return nft.InProtoPortDaddr(name, v6)
	}
	clients := nft.Chain{Name: "private_clients"}
	for _, space := range underlay.PrivateRanges {
		addRule(&clients, nft.SaddrIn(space), nft.Return())
	}
	for _, r := range ranges {
		name := "in_" + strings.NewReplacer(":", "_", "/", "_").Replace(r.String())
		toRange := setOf(name, r.Addr().Is6(), func(p ingress.Port) bool { return p.Private == r })
		addRule(&clients, nft.SaddrIn(r), toRange, nft.Return())
	}
	addRule(&clients, nft.Accept())

	pre := chainNamed(t, "prerouting")
	for _, v6 := range families {
		toChecked := setOf("checked"+familySuffix(v6)+"_at", v6, func(p ingress.Port) bool { return p.HostIP.Is6() == v6 })
		pre.Rules = slices.Insert(pre.Rules, 0, nft.R(nft.INet, nft.NFProto(v6), toChecked, nft.JumpChain(clients.Name)))
	}
	t.Chains = append(t.Chains, clients)
	return t
}
