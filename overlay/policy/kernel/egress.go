package kernel

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

const (
	egressTableName = "swarmnet_egress"
	// priority is before the fabric's other chains, so that none of them acts on a refused packet.
	priority = -10
)

// forward returns the base chain. NF_BR_FORWARD has the value of NF_INET_FORWARD.
func forward(rules ...nft.Rule) nft.Chain {
	base := &nft.Base{Type: "filter", Hook: unix.NF_INET_FORWARD, Priority: priority}
	return nft.Chain{Name: "forward", Base: base, Rules: rules}
}

// routedTable checks every packet that a restricted sandbox sends through its gateway, so open connections end when a
// list shrinks. It has no chains without such sandboxes.
//
//	forward:  ct direction reply accept
//	          iifname . ether saddr @senders goto choose
//	choose:   iifname . ether saddr vmap @lists
//	to_LIST:  ct original ip daddr & 255.255.0.0 @to_LIST_32_16 accept      one set for each prefix length
//	          meta l4proto tcp jump to_LIST_ports                           the same, with the port in the key
//	          goto refuse
//
// A sandbox cannot forge its MAC, because its bridge port is locked. The destination is that before NAT, so the
// published ports of this node count like those of the others. Ranges skip connections with overlay.GatewayMark.
func routedTable(all []restriction) nft.Table {
	t := nft.Table{Family: nft.INet, Name: egressTableName}
	senders := nft.Set{Name: "senders", Key: nft.Concat(nft.TypeIface, nft.TypeEther), Elems: map[string]string{}}
	listOf := nft.Set{Name: "lists", Key: senders.Key, Verdict: true, Elems: map[string]string{}}
	lists := map[string]bool{}
	for _, r := range all {
		// Another list gets other sets, so a packet never sees a part of a change.
		name := "to_" + model.DeriveID(r.AllowTo...)
		if !lists[name] {
			lists[name] = true
			addList(&t, name, policy.EgressOf(r.AllowTo))
		}
		for _, p := range r.Ports {
			key := nft.KeyIface(overlay.BridgeName(p.VNI)) + string(p.MAC[:]) + "\x00\x00"
			senders.Elems[key], listOf.Elems[key] = "", name
		}
	}
	if len(all) == 0 {
		return t
	}
	refuse := nft.Chain{Name: "refuse", Rules: []nft.Rule{
		rule(nft.CTInvalid(), nft.Drop()), // it may be a reply, whose connection a reset would end
		rule(nft.L4Proto(unix.IPPROTO_TCP), nft.RejectTCP()),
		rule(nft.Reject()),
	}}
	choose := nft.Chain{Name: "choose", Rules: []nft.Rule{
		rule(nft.Jump(listOf.Name, nft.FieldIIFName, nft.FieldMAC)),
		rule(nft.Drop()), // a packet that arrived just before a change has found the new list's chain empty
	}}
	t.Sets = append(t.Sets, senders, listOf)
	t.Chains = append(t.Chains, refuse, choose, forward(rule(nft.CTReply(), nft.Accept()),
		rule(nft.In(senders.Name, nft.FieldIIFName, nft.FieldMAC), nft.GotoChain(choose.Name))))
	return t
}

// addList adds the chain that decides by a list.
func addList(t *nft.Table, name string, list policy.Egress) {
	whole, ports := nft.Chain{Name: name}, nft.Chain{Name: name + "_ports"}
	elems := map[string]map[string]string{}
	for _, d := range list {
		a, chain, keyType := d.Range.Addr(), &whole, nft.TypeIPv4
		if a.Is6() {
			keyType = nft.TypeIPv6
		}
		key := a.AsSlice()
		if d.Port != 0 {
			chain, keyType = &ports, nft.Concat(keyType, nft.TypePort)
			key = append(binary.BigEndian.AppendUint16(key, d.Port), 0, 0)
		}
		set := fmt.Sprintf("%s_%d_%d", chain.Name, a.BitLen(), d.Range.Bits())
		if elems[set] == nil {
			elems[set] = map[string]string{}
			t.Sets = append(t.Sets, nft.Set{Name: set, Key: keyType, Elems: elems[set]})
			listed := nft.CTOriginalDestinationIn(set, a.Is6(), d.Range.Bits(), d.Port != 0)
			matches := []nft.Part{nft.NFProto(a.Is6()), listed}
			if !policy.AdmitsGateways(d) { // the same for all of the set, whose entries have one prefix length
				matches = append(matches, nft.CTMarkLacks(overlay.GatewayMark))
			}
			chain.Rules = append(chain.Rules, rule(append(matches, nft.Accept())...))
		}
		elems[set][string(key)] = ""
	}
	for _, proto := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP} {
		whole.Rules = append(whole.Rules, rule(nft.L4Proto(proto), nft.JumpChain(ports.Name)))
	}
	whole.Rules = append(whole.Rules, rule(nft.GotoChain("refuse")))
	t.Chains = append(t.Chains, whole, ports)
}

// apartTable keeps the ports that are Apart from the other ports of their bridge. Isolated bridge ports would not do,
// because they still reach all ports that are not isolated. It has no chains without such ports.
//
//	forward:  ether saddr @apart drop
//	          ether daddr @apart drop
//
// Frames from and to the gateway do not pass this hook.
func apartTable(all []restriction) nft.Table {
	t := nft.Table{Family: nft.Bridge, Name: egressTableName}
	apart := nft.Set{Name: "apart", Key: nft.TypeEther, Elems: map[string]string{}}
	for _, r := range all {
		for _, p := range r.Ports {
			if p.Apart {
				apart.Elems[string(p.MAC[:])] = ""
			}
		}
	}
	if len(apart.Elems) == 0 {
		return t
	}
	t.Sets = []nft.Set{apart}
	t.Chains = []nft.Chain{forward(
		nft.R(nft.Bridge, nft.In(apart.Name, nft.FieldMAC), nft.Drop()),
		nft.R(nft.Bridge, nft.In(apart.Name, nft.FieldDestinationMAC), nft.Drop()))}
	return t
}
