package kernel

import (
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/overlay"
)

// twinReplyRules returns prerouting rules that keep twinBit of a connection in line with its task. A task's network may
// gain or lose its encryption while the connection is open, and a client that only reads sends nothing to tell:
//
//	ct direction reply ct mark & 0x50000 == 0x10000 ip saddr @twinned4 ct mark set ct mark | 0x40000
//	ct direction reply ct mark & 0x40000 == 0x40000 ip saddr @plain4 ct mark set ct mark & ~0x40000
//
// The sets have the tasks of this node. A task that is in neither answers on the way by which its connection came.
func twinReplyRules(m ingress.Mesh) (rules []nft.Rule, sets []nft.Set) {
	for _, v6 := range families {
		twinned := nft.Set{Name: "twinned" + familySuffix(v6), Key: typeAddr(v6), Elems: map[string]string{}}
		plain := nft.Set{Name: "plain" + familySuffix(v6), Key: typeAddr(v6), Elems: map[string]string{}}
		for _, t := range m.Tasks {
			switch {
			case t.Node != m.Node || t.Addr.Is6() != v6:
			case t.Twin:
				twinned.Elems[keyAddr(t.Addr)] = ""
			default:
				plain.Elems[keyAddr(t.Addr)] = ""
			}
		}
		family, saddr := nft.NFProto(v6), nft.FieldSaddr(v6)
		rules = append(rules,
			nft.R(nft.INet, nft.CTReply(), nft.CTMarkIs(entryBit, entryBit|twinBit), family, nft.In(twinned.Name, saddr),
				nft.SetCTMarkBits(twinBit, twinBit)),
			nft.R(nft.INet, nft.CTReply(), nft.CTMarkHas(twinBit), family, nft.In(plain.Name, saddr),
				nft.SetCTMarkBits(0, twinBit)))
		sets = append(sets, twinned, plain)
	}
	return rules, sets
}

// meshSourceRules returns postrouting rules that give matching packets to other nodes this node's address on the ingress
// network, even on the twin. The kernel would end a masqueraded connection when its route moves between the two.
func meshSourceRules(m ingress.Mesh, v6 bool, match ...nft.Part) (rules []nft.Rule) {
	for _, a := range m.Addrs {
		if a.Is6() != v6 {
			continue
		}
		for _, bridge := range meshBridges(m) {
			rules = append(rules, nft.R(nft.INet, slices.Concat(match, []nft.Part{nft.OIFName(bridge), nft.SNATTo(a)})...))
		}
	}
	return rules
}

// meshBridges returns the names of the bridges over which the mesh reaches other nodes.
func meshBridges(m ingress.Mesh) []string {
	names := []string{overlay.BridgeName(m.VNI)}
	if m.Twin {
		names = append(names, overlay.BridgeName(overlay.TwinVNI))
	}
	return names
}
