package kernel

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
)

// The entry node of a connection is the one to which its client connected. Replies must go back through it, and their
// mark says how. Its low 16 bits are the index of the entry node, if entryBit is set. twinBit means that the replies
// take the twin, a second, encrypted ingress network. uplinkBit means that the connection came from this node's host.

// ReturnPath selects how replies are routed from the node of a task to the entry node of the connection. The zero value
// stands for ReturnByMAC if the kernel supports it, and otherwise for ReturnByRoute.
type ReturnPath uint8

const (
	returnProbed ReturnPath = iota
	// ReturnByMAC has one route for all replies, to a placeholder neighbour. nftables then writes the MAC address of
	// the entry node into each frame. Its cost does not depend on the number of nodes.
	ReturnByMAC
	// ReturnByRoute has a routing table and a rule for each entry node. Its routes lead straight to the VXLAN device,
	// so it is the faster one in small clusters. On average, a reply passes half of the rules. With some hundred nodes,
	// this costs about as much as the rest of its path. It also works on kernels that do not let a user namespace write
	// Ethernet headers.
	ReturnByRoute
	// ReturnByFaster is ReturnByRoute up to maxPeersByRoute other nodes, and otherwise like the zero value.
	ReturnByFaster
)

const maxPeersByRoute = 32

// resolve returns ReturnByMAC or ReturnByRoute for a mesh. Config.withDefaults has replaced the zero value already.
func (p ReturnPath) resolve(m ingress.Mesh) ReturnPath {
	switch {
	case p != ReturnByFaster:
		return p
	case len(m.Peers) <= maxPeersByRoute:
		return ReturnByRoute
	}
	return probedReturnPath()
}

// probedReturnPath tests the kernel once in the life of the process.
var probedReturnPath = sync.OnceValue(func() ReturnPath {
	if TryReturnByMAC() != nil {
		return ReturnByRoute
	}
	return ReturnByMAC
})

// TryReturnByMAC returns an error if the kernel does not support ReturnByMAC. Any VNI but 0 makes the trial table
// complete.
func TryReturnByMAC() error { return nft.Try(bridgeTable(ReturnByMAC, ingress.Mesh{VNI: 1})) }

// bridgeTable changes the frames of replies to entry nodes for ReturnByMAC, which routes to a placeholder. For
// ReturnByRoute the table is absent, because some kernels have no nftables for bridges.
//
//	output: meta mark & 0x10000 == 0 accept
//	        oifname vx-4096 ether daddr set meta mark map @entries
//	        oifname vx-4096 meta mark set 0                         VXLAN's outer route lookup would inherit the mark
func bridgeTable(returnPath ReturnPath, m ingress.Mesh) nft.Table {
	t := nft.Table{Family: nft.Bridge, Name: tableName, Absent: returnPath != ReturnByMAC}
	if t.Absent {
		return t
	}
	// NF_BR_LOCAL_OUT has the same value as NF_INET_LOCAL_OUT.
	out := nft.Chain{Name: "output", Base: baseChain("filter", unix.NF_INET_LOCAL_OUT, priorityFilter)}
	out.Rules = []nft.Rule{nft.R(nft.Bridge, nft.MarkIs(0, entryBit), nft.Accept())} // entryBit is not set
	add := func(set string, bit uint32, devices ...string) {
		macByMark := nft.Set{Name: set, Key: nft.TypeMark, Data: nft.TypeEther, Elems: map[string]string{}}
		for _, p := range m.Peers {
			macByMark.Elems[keyNative(entryMark(p.Node)|bit)] = keyMAC(p.MAC)
		}
		t.Sets = append(t.Sets, macByMark)
		for _, device := range devices {
			vx := nft.OIFName(device)
			out.Rules = append(out.Rules, nft.R(nft.Bridge, vx, nft.EtherDaddrMap(macByMark.Name, nft.FieldMark)),
				nft.R(nft.Bridge, vx, nft.ClearMark()))
		}
	}
	if m.VNI != 0 { // there is an ingress network
		names := overlay.VXLANNames(m.VNI)
		add("entries", 0, names[:]...)
	}
	if m.Twin {
		add("twin_entries", twinBit, overlay.VXLANName(overlay.TwinVNI))
	}
	t.Chains = []nft.Chain{out}
	return t
}

// entryMark returns the mark of connections that arrived through a node.
func entryMark(node uint16) uint32 { return entryBit | uint32(node) }

// uplinkBit is the mark of connections that arrived through the uplink. Their replies return there, even if a network
// of the cluster contains the client's address.
const uplinkBit = 0x20000

// The fabric's routing tables for replies, and the priorities of their rules, which come before that of the main
// table.
const (
	uplinkTable        = 76
	placeholderTable   = 77       // ReturnByMAC
	entryTableBase     = 77 << 16 // plus the index of the entry node
	twinTable          = 78       // placeholderTable for the twin
	twinEntryTableBase = 78 << 16 // entryTableBase for the twin

	twinPriority   = 997
	uplinkPriority = 998
	mainPriority   = 999
	entryPriority  = 1000
)

// isReplyTable reports whether a routing table is for replies.
func isReplyTable(table int) bool {
	return table == uplinkTable || table == placeholderTable || table>>16 == entryTableBase>>16 ||
		table == twinTable || table>>16 == twinEntryTableBase>>16
}

// replyDevices has the indices of the fabric's interfaces for replies, and the UDP port of the VXLAN devices.
type replyDevices struct {
	bridge, vxlan, twin, twinVXLAN, uplink int
	vxlanPort                              uint16
}

// returnRoutes returns the routes for replies to the host and to entry nodes, and the rules for them.
func returnRoutes(cfg Config, m ingress.Mesh, devs replyDevices) (routes []nl.Route, rules []nl.Rule) {
	for _, v6 := range families {
		defaultDst, placeholder := netip.PrefixFrom(netip.IPv4Unspecified(), 0), overlay.PlaceholderAddr4
		if v6 {
			defaultDst, placeholder = netip.PrefixFrom(netip.IPv6Unspecified(), 0), overlay.PlaceholderAddr6
		}
		// addDefaultRoute adds a default route to a table, and a rule that sends packets there if their mark, under
		// mask, equals mark. So a bit that is passed as both mark and mask means "this bit is set".
		addDefaultRoute := func(via netip.Addr, dev, table, priority int, mark, mask uint32) {
			r := nl.Route{Dst: defaultDst, Via: via, Index: dev, Table: table, Onlink: true}
			// The gateway is the host, the placeholder or, with ReturnByRoute, another node. The main table routes a node's
			// address over the bridge, but this route uses the VXLAN device. For IPv6, Linux 6.1 refuses onlink in that case, so
			// the gateway gets a host route instead.
			isViaPeer := dev != devs.uplink && via != placeholder
			if v6 && isViaPeer {
				r.Onlink = false
				routes = append(routes, nl.Route{Dst: netip.PrefixFrom(via, via.BitLen()), Index: dev, Table: table})
			}
			routes = append(routes, r)
			rules = append(rules, nl.Rule{V6: v6, Priority: priority, Mark: mark, Mask: mask, Table: table})
		}
		for _, host := range cfg.HostAddrs {
			if host.Is6() == v6 {
				addDefaultRoute(host, devs.uplink, uplinkTable, uplinkPriority, uplinkBit, uplinkBit)
			}
		}
		addrByNode := map[uint16]netip.Addr{}
		for _, p := range m.Peers {
			for _, a := range p.Addrs {
				if a.Is6() == v6 {
					addrByNode[p.Node] = a
				}
			}
		}
		switch {
		case len(addrByNode) == 0: // no other node can be the entry node
		case cfg.ReturnPath.resolve(m) == ReturnByMAC:
			addDefaultRoute(placeholder, devs.bridge, placeholderTable, entryPriority, entryBit, entryBit)
			if m.Twin {
				addDefaultRoute(placeholder, devs.twin, twinTable, twinPriority, twinBit, twinBit)
			}
		default: // ReturnByRoute
			// Packets without entryBit go to the main table here, and skip the rules of all nodes.
			rules = append(rules, nl.Rule{V6: v6, Priority: mainPriority, Mask: entryBit, Table: unix.RT_TABLE_MAIN})
			for _, node := range slices.Sorted(maps.Keys(addrByNode)) {
				const mask = twinBit | entryBit | math.MaxUint16
				addDefaultRoute(addrByNode[node], devs.vxlan, entryTableBase+int(node), entryPriority, entryMark(node), mask)
				if m.Twin {
					via := overlay.TunnelPrefix(node, v6).Addr() // the node's address on the twin
					addDefaultRoute(via, devs.twinVXLAN, twinEntryTableBase+int(node), entryPriority, entryMark(node)|twinBit, mask)
				}
			}
		}
	}
	return routes, rules
}
