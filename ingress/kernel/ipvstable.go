package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// serviceDests returns the destinations of a service. Destinations that only have old connections get weight 0. An
// address in both backends and draining counts as a backend. lost has the tasks that are stopping or on a dead node.
// keepLost keeps them for TCP and SCTP, whose connections may still finish. UDP flows never end, so they must move to
// other tasks.
func serviceDests(backends, draining, lost []netip.AddrPort, keepLost bool) map[netip.AddrPort]ipvs.Dest {
	out := map[netip.AddrPort]ipvs.Dest{}
	if keepLost {
		draining = slices.Concat(draining, lost)
	}
	for _, a := range draining {
		out[a] = ipvs.Dest{}
	}
	for _, a := range backends {
		out[a] = ipvs.Dest{Weight: 1}
	}
	return out
}

// newService returns a service with the node's scheduler, or with least connections.
func newService(scheduler ipvs.Scheduler, leastConnections bool) ipvs.Service {
	if leastConnections && hasLeastConnections() {
		scheduler = ipvs.LeastConnection
	}
	return ipvs.NewService(scheduler)
}

// hasLeastConnections reports whether the kernel has the least-connections scheduler. If not, the node's default
// scheduler is used, and the service's status names the node.
var hasLeastConnections = sync.OnceValue(func() bool { return ipvs.Probe(ipvs.LeastConnection) == nil })

// portServices returns a service for each published port on each address of the fabric.
func portServices(addrs []netip.Addr, ports []ingress.Port, scheduler ipvs.Scheduler) ipvs.Table {
	out := ipvs.Table{}
	for _, addr := range addrs {
		for _, p := range ports {
			addrPorts := func(list []ingress.Backend) (out []netip.AddrPort) {
				for _, b := range backendsOfFamily(list, addr.Is6()) {
					out = append(out, netip.AddrPortFrom(b.Addr, b.Port))
				}
				return out
			}
			s := newService(scheduler, p.LeastConnections)
			// Only the backends that Near prefers get new connections. The others count as draining.
			draining := append(addrPorts(p.Backends), addrPorts(p.Draining)...)
			s.Dests = serviceDests(addrPorts(p.Near(addr.Is6())), draining, addrPorts(p.Lost), p.Protocol != model.UDP)
			if len(s.Dests) > 0 {
				out[ipvs.At(protoNumber(p.Protocol), netip.AddrPortFrom(addr, p.Published))] = s
			}
		}
	}
	return out
}

// fabricServiceFilter returns a function that reports whether a service is at an address of the fabric.
func fabricServiceFilter(addrs []netip.Addr) func(ipvs.Key) bool {
	return func(k ipvs.Key) bool { return k.Mark == 0 && slices.Contains(addrs, k.Addr.Addr()) }
}

// Firewall marks of virtual addresses. The first octet marks them as ours. The last bit is set for TCP and SCTP, whose
// connections have an explicit end. They have their own service, because they keep Lost destinations.
const (
	markOurs   = 0x77 << 24
	markMask   = 0xff << 24
	markStream = 1
	markCount  = 1 << 22 // maximum number of virtual addresses
)

// assignMarks returns the marks of virtual addresses, without markStream. A mark is a hash of its address, so it does
// not change when other addresses are added or removed.
func assignMarks(vips ingress.VIPs) map[netip.Addr]uint32 {
	out, taken := make(map[netip.Addr]uint32, len(vips)), make(map[uint32]bool, len(vips))
	for _, v := range vips {
		sum := sha256.Sum256(v.Addr.AsSlice())
		n := binary.BigEndian.Uint32(sum[:]) % markCount
		for taken[n] {
			n = (n + 1) % markCount
		}
		taken[n] = true
		out[v.Addr] = markOurs | n<<1
	}
	return out
}

// isSandboxService reports whether a service has one of our marks.
func isSandboxService(k ipvs.Key) bool { return k.Mark&markMask == markOurs }

// vipServices returns two services for each virtual address: one for TCP and SCTP, and one for all other protocols.
func vipServices(m markTableInput, scheduler ipvs.Scheduler) ipvs.Table {
	out := ipvs.Table{}
	for _, v := range m.vips {
		// Only the backends that Serving prefers get new connections. The others count as draining.
		serving, draining := withAnyPort(v.Serving()), withAnyPort(slices.Concat(v.Backends, v.Draining))
		for _, stream := range []uint32{0, markStream} {
			s := newService(scheduler, v.LeastConnections)
			s.Dests = serviceDests(serving, draining, withAnyPort(v.Lost), stream != 0)
			if len(s.Dests) > 0 {
				out[ipvs.Marked(m.marks[v.Addr]|stream, v.Addr.Is6())] = s
			}
		}
	}
	return out
}

// withAnyPort returns destinations that keep the port of the packet.
func withAnyPort(list []netip.Addr) []netip.AddrPort {
	return ordered.Map(list, func(a netip.Addr) netip.AddrPort { return netip.AddrPortFrom(a, 0) })
}

// markTableInput is the input of markTable.
type markTableInput struct {
	vips  ingress.VIPs
	marks map[netip.Addr]uint32 // assignMarks(vips)
}

func newMarkTableInput(vips ingress.VIPs) markTableInput {
	return markTableInput{vips, assignMarks(vips)}
}

func (m markTableInput) equal(o markTableInput) bool {
	return slices.EqualFunc(m.vips, o.vips, ingress.VIP.Equal)
}

// trimMarkInputs drops the unchanged addresses, so that only the others are built: see tableCache.ensure. It keeps all
// addresses if the mark of one has changed, which only a collision causes.
func trimMarkInputs(old, next markTableInput) (markTableInput, markTableInput) {
	for _, v := range next.vips {
		if oldMark, had := old.marks[v.Addr]; had && oldMark != next.marks[v.Addr] {
			return old, next
		}
	}
	old.vips, next.vips = trimEqualVIPs(old.vips, next.vips)
	return old, next
}

// markTable directs packets for virtual addresses to IPVS:
//
//	map others4 { type ipv4_addr : mark }   { 10.0.1.9 : 0x77000002 }
//	map streams4 { type ipv4_addr : mark }  { 10.0.1.9 : 0x77000003 }
//	output (nat): meta l4proto icmp dnat ip to ip daddr . 0 map @backends4
//	marks (mangle output): ct status ! dnat meta mark set ip daddr map @others4
//	                       ct status ! dnat meta l4proto tcp meta mark set ip daddr map @streams4
//	local (route output): meta mark & 0xff000000 == 0x77000000 fib daddr type local meta mark set 0 accept
//	                      ct status ! dnat oifname != lo fib daddr type local meta mark set 0x77ffffff
//	refuse (filter output): ct state new ip daddr @refused4 reject
//
// IPVS balances no pings, so the chain "output" sends them to the first task. The key of backends4 is a virtual address
// and the index of a backend, here 0. That map and refused4 come from forwardingTable.
//
// The chain "local" is for a task that connects to its own service and is selected itself. IPVS changes the destination
// address, but the route still leads to the network. Any change of the mark makes the kernel look up the route again.
// So the first rule clears the mark of a packet that has one, and the second sets one on a packet that has none.
//
// "ct status ! dnat" skips the connections that are translated already. IPVS recognises its own without a mark. Those
// that nftables has translated, while --balancer was different, continue unchanged. The kernel goes on translating
// those only while a chain of type nat exists, so "output" serves that purpose, too.
func markTable(m markTableInput) nft.Table {
	t, _, refusals := forwardingTable(m.vips) // IPVS takes the place of the translating rules
	mark := nft.Chain{Name: "marks", Base: baseChain("filter", unix.NF_INET_LOCAL_OUT, priorityMangle)}
	out := nft.Chain{Name: "output", Base: baseChain("nat", unix.NF_INET_LOCAL_OUT, priorityDstNAT)}
	local := localRerouteChain()
	local.Rules = slices.Insert(local.Rules, 0,
		nft.R(nft.INet, nft.MarkIs(markOurs, markMask), nft.DaddrLocal(), nft.ClearMark(), nft.Accept()))
	refuse := nft.Chain{Name: "refuse", Base: baseChain("filter", unix.NF_INET_LOCAL_OUT, priorityFilter), Rules: refusals}
	for _, v6 := range families {
		s := familySuffix(v6)
		others := nft.Set{Name: "others" + s, Key: typeAddr(v6), Data: nft.TypeMark, HostOrder: true, Elems: map[string]string{}}
		streams := nft.Set{Name: "streams" + s, Key: typeAddr(v6), Data: nft.TypeMark, HostOrder: true, Elems: map[string]string{}}
		for _, v := range m.vips {
			if v.Addr.Is6() != v6 || len(v.Backends) == 0 { // a mark is only for new connections, which need a backend
				continue
			}
			key := keyAddr(v.Addr)
			others.Elems[key] = keyNative(m.marks[v.Addr])
			streams.Elems[key] = keyNative(m.marks[v.Addr] | markStream)
		}
		to := nft.MarkMap(others.Name, nft.FieldDaddr(v6))
		mark.Rules = append(mark.Rules, nft.R(nft.INet, nft.NFProto(v6), nft.CTNotDNAT(), to))
		to = nft.MarkMap(streams.Name, nft.FieldDaddr(v6))
		for _, proto := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_SCTP} {
			mark.Rules = append(mark.Rules, nft.R(nft.INet, nft.NFProto(v6), nft.CTNotDNAT(), nft.L4Proto(proto), to))
		}
		ping := byte(unix.IPPROTO_ICMP)
		if v6 {
			ping = unix.IPPROTO_ICMPV6
		}
		first := nft.DNATMap(v6, toAddr, backendsMap(v6), nft.FieldDaddr(v6), nft.FieldRandom(1)) // random mod 1 is 0
		out.Rules = append(out.Rules, nft.R(nft.INet, nft.NFProto(v6), nft.L4Proto(ping), first))
		t.Sets = append(t.Sets, others, streams)
	}
	t.Chains = append(t.Chains, mark, out, local, refuse)
	return t
}

// localRerouteChain returns a chain that makes the kernel route a packet again if IPVS has sent it to the sandbox
// itself. It does so by setting a mark that selects no service. It is for packets without a mark, which occur in two
// cases: all tasks of their virtual address drain, or nftables has taken over from IPVS.
//
//	local (route output): ct status ! dnat oifname != lo fib daddr type local meta mark set 0x77ffffff
func localRerouteChain() nft.Chain {
	const noService = markOurs | (1<<24 - 1)
	return nft.Chain{Name: "local", Base: baseChain("route", unix.NF_INET_LOCAL_OUT, priorityAfterIPVS), Rules: []nft.Rule{
		nft.R(nft.INet, nft.CTNotDNAT(), nft.OIFNot("lo"), nft.DaddrLocal(), nft.SetMark(noService)),
	}}
}
