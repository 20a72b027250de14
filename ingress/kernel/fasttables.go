package kernel

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// Names of the fast path's tables in the fabric.
const (
	fastTaskTable  = "swarmnet_fast_task"
	fastEntryTable = "swarmnet_fast_entry"
)

const (
	// priorityOffload is after the fabric's filters, the last of which restores replies hidden from IPVS.
	priorityOffload = 102
	// admittedFor is longer than the life of an idle flow (see fastSysctls), so that a reset always reaches its flow.
	// It is shorter than the 10 s for which conntrack keeps a closed connection, so that no two entry nodes are
	// admitted with the same addresses and ports.
	admittedFor = 8 * time.Second
	// maxAdmitted bounds the offloaded connections of each family. Others stay on the slow path.
	maxAdmitted = 1 << 16
)

// fastHop is the input of a table of the fast path. Flows are added from replies, because only these have found the
// route to the client. The packet's mark has done its work by then, and would mislead the lookup of the other route.
type fastHop struct {
	flowtable nft.Flowtable
	back      string // the device by which replies leave, and its index
	backIndex int
	oneIn     uint32 // see FastPath
	peers     []ingress.Peer
}

// table returns a table in which some replies of TCP pass the rules:
//
//	forward: oif BACK numgen random mod 16 0 meta l4proto tcp iifname @devices goto admit
func (h fastHop) table(name string, admit ...nft.Rule) nft.Table {
	devices := nft.Set{Name: "devices", Key: nft.TypeIface, Elems: map[string]string{}}
	for _, name := range h.flowtable.Devices {
		if name != sandboxPorts {
			devices.Elems[nft.KeyIface(name)] = ""
		}
	}
	sample := nft.R(nft.INet, nft.OIFIs(h.backIndex), nft.OneIn(h.oneIn), nft.L4Proto(unix.IPPROTO_TCP), nft.CTReply(),
		nft.In(devices.Name, nft.FieldIIFName), nft.GotoChain("admit"))
	return nft.Table{Family: nft.INet, Name: name, Flowtables: []nft.Flowtable{h.flowtable}, Chains: []nft.Chain{
		{Name: "forward", Base: base("filter", unix.NF_INET_FORWARD, priorityOffload), Rules: []nft.Rule{sample}},
		{Name: "admit", Rules: admit},
	}, Sets: []nft.Set{devices}}
}

// taskTable offloads connections from other nodes to local tasks.
//
// A flowtable ignores conntrack zones. It would take any packet with the addresses and ports of a flow, also one that
// has come through another entry node, or that a container has forged. So it only sees packets from the flow's entry
// node. All others pass it with the ports 0:
//
//	admit:   meta mark set 0 ct status snat accept  the later one of two such connections
//	         ct mark 0x10002 update @admitted4 { MAC-OF-NODE-2 . CLIENT . TASK } flow add @flows
//	hide (ingress of vx-4096, before the flowtable):
//	         ether saddr . CLIENT . TASK @admitted4 tcp flags & fin == 0 update @admitted4 { … } accept
//	         meta l4proto tcp meta mark set PORTS PORTS set 0
//	show (after it): meta mark != 0 PORTS set meta mark meta mark set 0
//
// A client's FIN is hidden, too. Recent kernels would take it for the end, although the task may still answer.
func (h fastHop) taskTable() nft.Table {
	const fin = 0x01
	on := func(name string, priority int32) nft.Chain {
		return nft.Chain{Name: name, Base: &nft.Base{
			Type: "filter", Hook: nft.HookIngress, Priority: h.flowtable.Priority + priority, Device: h.back,
		}}
	}
	hide, show := on("hide", -1), on("show", 1)
	admit := []nft.Rule{nft.R(nft.INet, nft.ClearMark(), nft.CTSNAT(), nft.Accept())}
	var sets []nft.Set
	for _, v6 := range families {
		set, addr := "admitted"+suffix(v6), typeAddr(v6)
		sets = append(sets, nft.Set{
			Name: set, Key: nft.Concat(nft.TypeEther, addr, nft.TypePort, addr, nft.TypePort),
			Dynamic: maxAdmitted, Timeout: admittedFor,
		})
		saddr, sport, daddr, dport := nft.FieldSaddr(v6), nft.FieldSourcePort, nft.FieldDaddr(v6), nft.FieldPort
		for _, p := range h.peers {
			admit = append(admit, nft.R(nft.INet, nft.CTMarkIs(entryMark(p.Node)), nft.NFProto(v6),
				nft.Update(set, nft.FieldConstant(p.MAC[:]), daddr, dport, saddr, sport),
				nft.Offload(h.flowtable.Name)))
		}
		hide.Rules = append(hide.Rules, nft.R(nft.INet, nft.NFProto(v6),
			nft.In(set, nft.FieldMAC, saddr, sport, daddr, dport), nft.TCPWithout(fin),
			nft.Update(set, nft.FieldMAC, saddr, sport, daddr, dport), nft.Accept()))
	}
	hide.Rules = append(hide.Rules, nft.R(nft.INet, nft.L4Proto(unix.IPPROTO_TCP), nft.PortsToMark()))
	show.Rules = []nft.Rule{nft.R(nft.INet, nft.Marked(), nft.PortsFromMark(), nft.ClearMark())}
	t := h.table(fastTaskTable, admit...)
	t.Sets, t.Chains = append(t.Sets, sets...), append(t.Chains, hide, show)
	return t
}

// entryTable offloads the connections that nftables has balanced on this node:
//
//	admit: ct status dnat meta mark set 0 fib saddr . iif oif != 0 flow add @flows
//
// The kernel sends the client's packets to the interface of the reply, so that must be the route to the task. The
// flowtable is not that of taskTable: with the VXLAN device in it, the kernel would skip the bridge and no longer check
// the route.
func (h fastHop) entryTable() nft.Table {
	return h.table(fastEntryTable,
		nft.R(nft.INet, nft.CTDNAT(), nft.ClearMark(), nft.RoutedBack(), nft.Offload(h.flowtable.Name)))
}
