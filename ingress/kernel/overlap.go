package kernel

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// A client outside the cluster may have an address within a subnet of the cluster. For example, the subnet was chosen
// before the client's LAN existed, or the client is behind a router. The fabric routes replies by their mark (see
// ReturnPath) and not by their destination, so they retrace the path of the request. But a task on a network with
// the client's address has its own route to that address. It would send the reply to its network, past the fabric.
//
// So the fabric, the node's router namespace, masquerades such a client for such a task. There are two cases. "shared"
// is for the network over which the task is reached. "inner" is for a closed network, one without a gateway, of which
// the task is also a member.

// overlapRules returns rules that replace the address of those clients for those tasks. They belong in a postrouting
// chain of type nat, which sees only the first packet of a connection:
//
//	map shared { type ifname : verdict }                            { br-5001 : jump shared5001 }
//	set inner5002_4 { type ipv4_addr }                              the tasks on the closed network 5002
//	postrouting: oifname vmap @shared
//	             ip saddr 10.0.2.0/24 ip daddr @inner5002_4 masquerade
//	shared5001:  ip saddr 10.0.1.0/24 ip daddr 10.0.1.0/24 masquerade
//
// Several subnets of a family would need a rule for each pair. So the destinations have a chain of their own:
//
//	shared5003:     ip saddr 10.0.3.0/24 goto shared5003_4          and so on for each subnet
//	shared5003_4:   ip daddr 10.0.3.0/24 masquerade                 and so on for each subnet
func overlapRules(m ingress.Mesh) (rules []nft.Rule, chains []nft.Chain, sets []nft.Set) {
	shared := nft.Set{Name: "shared", Key: nft.TypeIface, Verdict: true, Elems: map[string]string{}}
	rules = []nft.Rule{nft.R(nft.INet, nft.Jump(shared.Name, nft.FieldOIFName))}
	var targets []nft.Chain
	for _, group := range groupByNetworkAndFamily(m.Subnets) {
		sub := group[0]
		v6 := sub.Prefix.Addr().Is6()
		if sub.Closed { // its tasks are reached over another network, so they are matched by address
			inner := nft.Set{Name: "inner" + sub.VNI.String() + "_" + familySuffix(v6), Key: typeAddr(v6), Elems: map[string]string{}}
			for _, d := range m.Direct { // each task with each of its networks
				if d.VNI == sub.VNI && d.Addr.Is6() == v6 {
					inner.Elems[keyAddr(d.Addr)] = ""
				}
			}
			sets = append(sets, inner)
			for _, sub := range group {
				rules = append(rules,
					nft.R(nft.INet, nft.SaddrIn(sub.Prefix), nft.In(inner.Name, nft.FieldDaddr(v6)), nft.Masquerade()))
			}
			continue
		}
		name := "shared" + sub.VNI.String()
		isNewNetwork := len(chains) == 0 || chains[len(chains)-1].Name != name // both families share a chain
		if isNewNetwork {
			chains = append(chains, nft.Chain{Name: name})
			shared.Elems[nft.KeyIface(overlay.BridgeName(sub.VNI))] = name
		}
		networkChain := &chains[len(chains)-1]
		if len(group) == 1 {
			networkChain.Rules = append(networkChain.Rules, nft.R(nft.INet, nft.BothIn(sub.Prefix), nft.Masquerade()))
			continue
		}
		targetChain := nft.Chain{Name: name + "_" + familySuffix(v6)}
		for _, sub := range group {
			networkChain.Rules = append(networkChain.Rules, nft.R(nft.INet, nft.SaddrIn(sub.Prefix), nft.GotoChain(targetChain.Name)))
			targetChain.Rules = append(targetChain.Rules, nft.R(nft.INet, nft.DaddrIn(sub.Prefix), nft.Masquerade()))
		}
		targets = append(targets, targetChain)
	}
	return rules, append(chains, targets...), append(sets, shared)
}

// groupByNetworkAndFamily splits subnets, which are ordered by network and family, into one list for each of these.
func groupByNetworkAndFamily(subnets []ingress.Subnet) (groups [][]ingress.Subnet) {
	for len(subnets) > 0 {
		vni, v6 := subnets[0].VNI, subnets[0].Prefix.Addr().Is6()
		n := 1
		for n < len(subnets) && subnets[n].VNI == vni && subnets[n].Prefix.Addr().Is6() == v6 {
			n++
		}
		groups = append(groups, subnets[:n])
		subnets = subnets[n:]
	}
	return groups
}

// trimEqualSubnets takes the subnets of the last and of the next pass. It drops the networks that have the same ones in
// both, so that only the others are built and compared: see tableCache.ensure.
func trimEqualSubnets(last, next []ingress.Subnet) (trimmedLast, trimmedNext []ingress.Subnet) {
	needed := map[model.VNI]bool{}
	removed, added := ordered.Differ(last, next, func(x, y ingress.Subnet) int {
		return cmp.Or(cmp.Compare(x.VNI, y.VNI), x.Prefix.Addr().Compare(y.Prefix.Addr()))
	})
	for _, sub := range slices.Concat(removed, added) {
		needed[sub.VNI] = true
	}
	if len(last) > 0 { // a table without networks lacks the rules that they share: see Mesh.AnswersByMark
		needed[last[0].VNI] = true
	}
	pick := func(list []ingress.Subnet) (out []ingress.Subnet) {
		for _, sub := range list {
			// The rules of closed networks stand in a common chain, which is only right with all of them.
			if sub.Closed || needed[sub.VNI] {
				out = append(out, sub)
			}
		}
		return out
	}
	return pick(last), pick(next)
}

// closedSubnets returns the subnets without a gateway.
func closedSubnets(all []ingress.Subnet) []ingress.Subnet {
	return slices.DeleteFunc(slices.Clone(all), func(s ingress.Subnet) bool { return !s.Closed })
}
