package kernel

import (
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
)

// IPVS remembers a closed TCP connection for up to two minutes. Then it deletes whichever conntrack entry has the same
// addresses and ports (ip_vs_conn_drop_conntrack). If nftables has taken over meanwhile, and the client has reused its
// source port, that entry belongs to a live connection, which is then reset.
//
// A new SYN makes IPVS forget the closed connection and leave conntrack alone (ip_vs_in_hook, since Linux 5.9). So IPVS
// gets a copy of each SYN that nftables balances in its place. The copy also has the flag RST, so that IPVS does not
// balance it (tcp_conn_schedule), and no socket answers it.
//
// IPVS forgets at the next tick of its timer. A quicker reply from the same task would revive the closed connection,
// and IPVS would go on translating the replies, even those for another published port. So the replies pass IPVS with
// another source port.
//
// All this costs time, so the tables exist only while IPVS has connections that nftables would now take.

// handoverTableName is the name of these tables. The family inet has no dup, so IPv4 and IPv6 each have a table.
const handoverTableName = "swarmnet_handover"

// handoverHooks names the netfilter hooks that the requests and replies of a namespace's balanced connections pass.
type handoverHooks struct {
	requests, replies uint32
	ipvsPriority      int32 // the priority at which IPVS looks for replies (ip_vs_ops4 in net/netfilter/ipvs/ip_vs_core.c)
}

var (
	fabricHooks  = handoverHooks{unix.NF_INET_PRE_ROUTING, unix.NF_INET_FORWARD, 100}
	sandboxHooks = handoverHooks{unix.NF_INET_LOCAL_OUT, unix.NF_INET_LOCAL_IN, prioritySrcNAT - 2}
)

// handover describes the connections of one family that nftables balances in place of IPVS.
type handover struct {
	handoverHooks
	localAddr netip.Addr // an address of the namespace, by which the copy is routed
	taken     nft.Set    // the destinations that nftables has taken over
	match     []nft.Part // looks up the destination in taken
}

// portHandoverTables returns the fabric's tables for ports that nftables balances. The tables are absent unless
// ipvsHasConns is set.
func portHandoverTables(addrs []netip.Addr, ports []ingress.Port, ipvsHasConns bool) (tables []nft.Table) {
	for _, addr := range addrs {
		taken := nft.Set{Name: "taken", Key: nft.TypePort, Elems: map[string]string{}}
		for _, p := range ports {
			if ipvsHasConns && p.Protocol == model.TCP && len(p.Near(addr.Is6())) > 0 {
				taken.Elems[keyPort(p.Published)[:nft.TypePort.Len]] = ""
			}
		}
		match := []nft.Part{nft.Daddr(addr.AsSlice()), nft.In(taken.Name, nft.FieldPort)}
		tables = append(tables, handover{fabricHooks, addr, taken, match}.tableIf(ipvsHasConns))
	}
	return tables
}

// vipHandoverTables is portHandoverTables for the virtual addresses of a sandbox.
func vipHandoverTables(vips ingress.VIPs, ipvsHasConns bool) (tables []nft.Table) {
	for _, loopback := range []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()} {
		v6 := loopback.Is6()
		taken := nft.Set{Name: "taken", Key: typeAddr(v6), Elems: map[string]string{}}
		for _, v := range vips {
			if ipvsHasConns && v.Addr.Is6() == v6 {
				taken.Elems[keyAddr(v.Addr)] = ""
			}
		}
		match := []nft.Part{nft.In(taken.Name, nft.FieldDaddr(v6))}
		tables = append(tables, handover{sandboxHooks, loopback, taken, match}.tableIf(ipvsHasConns))
	}
	return tables
}

// tableIf returns the table, which is absent if it is not needed or the kernel cannot copy packets:
//
//	opening (nat, before the balancer): tcp flags & (syn | ack) == syn ip daddr 169.254.77.2 tcp dport @taken jump copy
//	copy:                               @th,104,8 set @th,104,8 ^ 4 dup to 169.254.77.2 @th,104,8 set @th,104,8 ^ 4
//	hide, show (around IPVS):           ct direction reply ct status dnat meta l4proto tcp jump flip
//	flip:                               @th,0,16 set @th,0,16 ^ 0xffff
//
// The bits are flipped in rules in which nft(8) does not know the protocol. Otherwise nft would list the fields by
// their names, and it cannot parse such a change of a named field.
func (h handover) tableIf(needed bool) nft.Table {
	family := familyOf(h.localAddr)
	if !needed || !hasDup[family]() {
		return nft.Table{Family: family, Name: handoverTableName, Absent: true}
	}
	chain := func(name string, at *nft.Base, parts ...nft.Part) nft.Chain {
		return nft.Chain{Name: name, Base: at, Rules: []nft.Rule{nft.R(family, parts...)}}
	}
	send, flip := copyChain(h.localAddr), chain("flip", nil, nft.FlipSport())
	opens := slices.Concat([]nft.Part{nft.TCPOpens()}, h.match, []nft.Part{nft.JumpChain(send.Name)})
	replies := []nft.Part{nft.CTReply(), nft.CTDNAT(), nft.L4Proto(unix.IPPROTO_TCP), nft.JumpChain(flip.Name)}
	return nft.Table{Family: family, Name: handoverTableName, Sets: []nft.Set{h.taken}, Chains: []nft.Chain{
		chain("opening", baseChain("nat", h.requests, priorityDstNAT-1), opens...), send,
		chain("hide", baseChain("filter", h.replies, h.ipvsPriority-1), replies...),
		chain("show", baseChain("filter", h.replies, h.ipvsPriority+1), replies...), flip,
	}}
}

func copyChain(local netip.Addr) nft.Chain {
	rule := nft.R(familyOf(local), nft.FlipRST(), nft.DupTo(local), nft.FlipRST())
	return nft.Chain{Name: "copy", Rules: []nft.Rule{rule}}
}

func familyOf(a netip.Addr) nft.Family {
	if a.Is6() {
		return nft.IPv6
	}
	return nft.IPv4
}

// hasDup reports whether the kernel has the module nft_dup_ipv4, or nft_dup_ipv6. Ports must also work without it.
var hasDup = map[nft.Family]func() bool{
	nft.IPv4: probeDup(netip.IPv4Unspecified()),
	nft.IPv6: probeDup(netip.IPv6Unspecified()),
}

func probeDup(to netip.Addr) func() bool {
	return sync.OnceValue(func() bool {
		return nft.Try(nft.Table{Family: familyOf(to), Name: "probe", Chains: []nft.Chain{copyChain(to)}}) == nil
	})
}
