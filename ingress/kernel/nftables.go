package kernel

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// Names of the balancer's tables, in the fabric and in sandboxes.
const (
	balancerTable = "swarmnet_balancer"
	vipTable      = "swarmnet_vip"
)

// maxCachedNamespaces bounds the cache of sandboxes. If it is full, it is cleared, and each sandbox is read from the
// kernel once more.
const maxCachedNamespaces = 4096

// NFTables is the Balancer that needs no IPVS. If IPVS was the balancer before, its connections go on until they end.
// Meanwhile, handover tables keep IPVS from resetting or translating the new ones (see handover.go). The IPVS balancer
// in turn uses this code for some ports (see fallback.go).
//
// All services share one map. There is no rule for each service, but one for each number of backends, and adding a task
// adds one element:
//
//	map services4 { type inet_proto . inet_service : verdict }                        { tcp . 8080 : jump tcp_pick3v4 }
//	map tcp4 { typeof tcp dport . numgen random mod 65536 : ip daddr . tcp dport }     { 8080 . 0 : 10.0.1.2 . 80, … }
//	chain tcp_pick3v4 { dnat ip to tcp dport . numgen random mod 3 map @tcp4 }
//	chain prerouting { … vmap @services4; … dnat ip to tcp dport . numgen random mod 1 map @tcp4 }
//
// The modulus 65536 only declares the key's type. Services with client affinity, called sticky, have maps of their own
// (see affinity.go).
//
// A transaction is not atomic for a packet that is being processed. The kernel fixes the packet's rules when it
// arrives, but reads maps when a rule looks them up. So if the number of backends changes at that moment, the packet
// may reach a new chain that has no rule for it yet, or select a removed backend. It then gets the first backend,
// which exists if there is any.
type NFTables struct {
	clocks         *nft.Clocks
	countsRefusals bool // count the connections to virtual addresses without backends

	mu         sync.Mutex
	portTables map[string]*tableCache[nftOnlyInput] // by namespace path
	vipTables  map[string]*tableCache[vipTableInput]
	noIPVSLeft map[string]bool // by namespace path: no IPVS objects are left
}

// noIPVSConns is the value of ipvsHasConns when no handover tables are needed.
const noIPVSConns = false

// portTableInput is the input of portTable.
type portTableInput struct {
	addrs []netip.Addr
	ports []ingress.Port
}

// nftOnlyInput is the input of the fabric's tables if NFTables is the node's balancer. ipvsHasConns is set while IPVS
// still has connections there.
type nftOnlyInput struct {
	portTableInput
	ipvsHasConns bool
}

func (w nftOnlyInput) tables() []nft.Table {
	return append([]nft.Table{portTable(w.addrs, w.ports)}, portHandoverTables(w.addrs, w.ports, w.ipvsHasConns)...)
}

// trimNFTOnlyInputs drops the unchanged ports, so that only the others are built and compared: see tableCache.ensure.
func trimNFTOnlyInputs(a, b nftOnlyInput) (nftOnlyInput, nftOnlyInput) {
	if a.ipvsHasConns == b.ipvsHasConns { // otherwise a handover table may be new, and needs all its elements
		a.ports, b.ports = trimEqualPorts(a.ports, b.ports)
	}
	return a, b
}

// vipTableInput is the input of a sandbox's tables. ipvsHasConns is set while IPVS still has connections there.
type vipTableInput struct {
	vips         ingress.VIPs
	ipvsHasConns bool
}

// NewNFTables returns the balancer. The clocks track the generations of nftables, to detect changes by other programs.
// All users of our tables in the same namespaces share them. nil means that there are no other users.
func NewNFTables(clocks *nft.Clocks) *NFTables {
	if clocks == nil {
		clocks = &nft.Clocks{}
	}
	return &NFTables{
		clocks: clocks, noIPVSLeft: map[string]bool{},
		portTables: map[string]*tableCache[nftOnlyInput]{}, vipTables: map[string]*tableCache[vipTableInput]{},
	}
}

// Name implements Balancer.
func (n *NFTables) Name() string { return "nft" }

// Told implements Balancer. It reports whether the kernel tells of changes by other programs. It sends events for
// nftables, so the caller need not poll.
func (n *NFTables) Told() bool { return true }

// Ports implements Balancer.
func (n *NFTables) Ports(ctx context.Context, ns string, addrs []netip.Addr, ports []ingress.Port) (int, error) {
	return n.takeOverFromIPVS(ctx, ns, fabricServiceFilter(addrs), func(ipvsHasConns bool) (int, error) {
		want := nftOnlyInput{portTableInput{addrs, ports}, ipvsHasConns}
		return ensureTablesIn(ctx, n, nft.WithKept, n.portTables, ns, want, trimNFTOnlyInputs, nftOnlyInput.tables)
	})
}

// VIPs implements Balancer. A sandbox that has never had virtual addresses gets no table, so that the kernel need not
// track its connections.
func (n *NFTables) VIPs(ctx context.Context, ns string, vips ingress.VIPs) (int, error) {
	if len(vips) == 0 {
		if exists, err := n.hasVIPTable(ns); err != nil || !exists {
			return 0, err
		}
	}
	return n.takeOverFromIPVS(ctx, ns, isSandboxService, func(ipvsHasConns bool) (int, error) {
		return n.ensureVIPs(ctx, ns, vipTableInput{vips, ipvsHasConns})
	})
}

// takeOverFromIPVS calls ensure to update the tables of a namespace, and retires the services that IPVS has left there.
func (n *NFTables) takeOverFromIPVS(ctx context.Context, ns string, isOurs func(ipvs.Key) bool,
	ensure func(ipvsHasConns bool) (int, error),
) (int, error) {
	// Keeping all services changes nothing. It only finds out whether there are any.
	keepAll := func(all ipvs.Table) ipvs.Table { return all }
	_, ipvsLeft, err := n.shrinkIPVSLeftovers(ctx, ns, isOurs, keepAll)
	if err != nil {
		return 0, err
	}
	changes, err := ensure(ipvsLeft)
	if err != nil || !ipvsLeft {
		return changes, err
	}

	// nftables takes the new connections now, so IPVS only needs the destinations that still have old ones.
	retired, ipvsLeft, err := n.shrinkIPVSLeftovers(ctx, ns, isOurs, ipvs.Retired)
	changes += retired
	if err != nil || ipvsLeft || plan.From(ctx).IsDry() {
		return changes, err
	}

	// IPVS's last service is gone, so the rules for the handover are removed, too.
	removed, err := ensure(noIPVSConns)
	return changes + removed, err
}

func (n *NFTables) ensureVIPs(ctx context.Context, ns string, want vipTableInput) (int, error) {
	trim := func(a, b vipTableInput) (vipTableInput, vipTableInput) {
		if a.ipvsHasConns == b.ipvsHasConns { // see trimNFTOnlyInputs
			a.vips, b.vips = trimEqualVIPs(a.vips, b.vips)
		}
		return a, b
	}
	return ensureTablesIn(ctx, n, nft.With, n.vipTables, ns, want, trim, func(w vipTableInput) []nft.Table {
		t := n.withRefusalCounters(vipsTable(w.vips))
		if w.ipvsHasConns { // one of IPVS's connections may lead to the sandbox itself
			t.Chains = append(t.Chains, localRerouteChain())
		}
		return append([]nft.Table{t}, vipHandoverTables(w.vips, w.ipvsHasConns)...)
	})
}

func (n *NFTables) hasVIPTable(ns string) (exists bool, err error) {
	err = nft.With(ns, n.clocks, func(c *nft.Conn) error {
		have, err := c.Observe(nft.INet, vipTable)
		exists = have != nil
		return err
	})
	return exists, err
}

// RemovePorts implements Balancer.
func (n *NFTables) RemovePorts(ctx context.Context, ns string, addrs []netip.Addr) error {
	err := withNFT(ns, func(c *nft.Conn) error {
		return errors.Join(c.Remove(nft.INet, balancerTable), c.Remove(nft.IPv4, handoverTableName),
			c.Remove(nft.IPv6, handoverTableName))
	})
	if err != nil {
		return err
	}
	_, _, err = shrinkServices(ctx, ns, fabricServiceFilter(addrs), func(ipvs.Table) ipvs.Table { return nil })
	return err
}

// shrinkIPVSLeftovers is shrinkServices for the services that the IPVS balancer has left behind. Once a namespace has
// none, it is not read again.
func (n *NFTables) shrinkIPVSLeftovers(ctx context.Context, ns string, isOurs func(ipvs.Key) bool,
	keep func(ipvs.Table) ipvs.Table,
) (changes int, anyLeft bool, err error) {
	n.mu.Lock()
	clean := n.noIPVSLeft[ns]
	n.mu.Unlock()
	if clean {
		return 0, false, nil
	}
	changes, anyLeft, err = shrinkServices(ctx, ns, isOurs, keep)
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.noIPVSLeft) >= maxCachedNamespaces {
		clear(n.noIPVSLeft)
	}
	// After changes, the next call reads again: in a dry pass, they were only planned.
	n.noIPVSLeft[ns] = err == nil && !anyLeft && changes == 0
	return changes, anyLeft, err
}

// ensureTablesIn updates the tables of a namespace to build(want), through the namespace's entry in caches: see
// tableCache.ensure. Only one goroutine may use a namespace at a time.
func ensureTablesIn[T any](ctx context.Context, n *NFTables, connect connectFunc, caches map[string]*tableCache[T],
	ns string, want T, trim func(a, b T) (T, T), build func(T) []nft.Table,
) (changes int, err error) {
	n.mu.Lock()
	cache := caches[ns]
	if cache == nil {
		if len(caches) >= maxCachedNamespaces {
			clear(caches)
		}
		cache = &tableCache[T]{}
		caches[ns] = cache
	}
	n.mu.Unlock()
	err = connect(ns, n.clocks, func(c *nft.Conn) error {
		changes, err = cache.ensure(ctx, c, want, trim, build)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) { // the namespace no longer exists
		n.mu.Lock()
		delete(caches, ns)
		n.mu.Unlock()
	}
	return changes, err
}

// withNFT calls fn with a connection to the nftables of a namespace.
func withNFT(path string, fn func(*nft.Conn) error) error {
	return nft.With(path, &nft.Clocks{}, fn)
}

// connectFunc is nft.With or nft.WithKept. WithKept keeps the connection open for later calls. That keeps the namespace
// alive, so it is not for sandboxes.
type connectFunc func(path string, clocks *nft.Clocks, fn func(*nft.Conn) error) error

// portTable returns the fabric's table that balances published ports. NFTables shows its layout.
func portTable(addrs []netip.Addr, ports []ingress.Port) nft.Table {
	t := nft.Table{Family: nft.INet, Name: balancerTable}
	pre := nft.Chain{Name: "prerouting", Base: baseChain("nat", unix.NF_INET_PRE_ROUTING, priorityDstNAT)}
	var chains []nft.Chain
	for _, addr := range addrs {
		v6 := addr.Is6()
		services := nft.Set{Name: "services" + familySuffix(v6), Key: nft.Concat(nft.TypeProto, nft.TypePort),
			Verdict: true, Elems: map[string]string{}}
		sticky := newSticky(v6)
		picker := newPortPicker(sticky, keyedByPort)
		for _, port := range ports {
			// Without backends, the host refuses connections, and the fabric has no socket for the port.
			if list := port.Near(v6); len(list) > 0 { // the backends that get new connections
				services.Elems[keyProto(port.Protocol)+keyPort(port.Published)] = picker.add(port, list)
			}
		}
		match := []nft.Part{nft.Daddr(addr.AsSlice()), nft.CTNew()} // CTNew keeps conntrack on: see vipsTable
		pre.Rules = append(pre.Rules, nft.R(nft.INet, slices.Concat([]nft.Part{nft.NFProto(v6)}, match,
			[]nft.Part{nft.Jump(services.Name, nft.FieldProto, nft.FieldPort)})...))
		pre.Rules = append(pre.Rules, picker.firstBackendRules(match...)...)
		t.Sets = append(append(t.Sets, picker.sets()...), services)
		chains = slices.Concat(chains, picker.chains(), sticky.addTo(&t))
	}
	t.Chains = append([]nft.Chain{pre}, chains...)
	return t
}

// vipsTable balances by address only, so that all protocols and ports lead to the same service:
//
//	map vips4 { type ipv4_addr : verdict }  { 10.0.1.9 : jump pick2v4 }
//	map backends4 { typeof ip daddr . numgen random mod 65536 : ip daddr }
//	                                        { 10.0.1.9 . 0 : 10.0.1.2, 10.0.1.9 . 1 : 10.0.1.3 }
//	set refused4 { type ipv4_addr }         virtual addresses without backends
//
// The chain output has the type nat, so it sees only the first packet of a connection.
//
// The kernel tracks connections in a namespace only while a rule needs it. Without tracking, established connections
// would no longer be translated, as when all tasks drain. So the refuseRules, which match the connection's state, exist
// even without virtual addresses.
func vipsTable(vips ingress.VIPs) nft.Table {
	t, translate, refuse := forwardingTable(vips)
	out := nft.Chain{Name: "output", Base: baseChain("nat", unix.NF_INET_LOCAL_OUT, priorityDstNAT)}
	out.Rules = slices.Concat(translate, refuse)
	t.Chains = append(t.Chains, out)
	return t
}

// forwardingTable returns the part of a sandbox's table that NFTables and IPVS share. It balances the packets that the
// sandbox forwards, as a VPN server does, because IPVS never sees those. Its rules also suit the sandbox's own packets.
func forwardingTable(vips ingress.VIPs) (t nft.Table, translate, refuse []nft.Rule) {
	t = nft.Table{Family: nft.INet, Name: vipTable}
	for _, v6 := range families {
		services := nft.Set{Name: "vips" + familySuffix(v6), Key: typeAddr(v6), Verdict: true, Elems: map[string]string{}}
		backends := nft.Set{Name: backendsMap(v6), Key: nft.Concat(typeAddr(v6), nft.TypeNumber), Data: typeAddr(v6), Elems: map[string]string{}}
		refused := refusedSet(vips, v6)
		picker := pickChains{v6: v6, byCount: map[int]nft.Chain{}, dnat: func(n int) nft.Part {
			return nft.DNATMap(v6, toAddr, backends.Name, nft.FieldDaddr(v6), nft.FieldRandom(uint32(n)))
		}}
		for _, v := range vips {
			if v.Addr.Is6() != v6 || len(v.Backends) == 0 {
				continue
			}
			serving := v.Serving()
			services.Elems[keyAddr(v.Addr)] = picker.chainFor(len(serving))
			for i, b := range serving {
				backends.Elems[keyAddr(v.Addr)+keyIndex(i)] = keyAddr(b)
			}
		}
		translate = append(translate, nft.R(nft.INet, nft.NFProto(v6), nft.Jump(services.Name, nft.FieldDaddr(v6))),
			picker.rule(1)) // the first backend, for packets that meet an update: see NFTables
		refuse = append(refuse, refuseRules(refused.Name, v6)...)
		t.Sets = append(t.Sets, backends, services, refused)
		t.Chains = append(t.Chains, picker.chains()...)
	}
	pre := nft.Chain{Name: "prerouting", Base: baseChain("nat", unix.NF_INET_PRE_ROUTING, priorityDstNAT)}
	forward := nft.Chain{Name: "forward", Base: baseChain("filter", unix.NF_INET_FORWARD, priorityFilter)}
	pre.Rules, forward.Rules = slices.Clone(translate), slices.Clone(refuse)
	t.Chains = append(t.Chains, pre, forward)
	return t, translate, refuse
}

func backendsMap(v6 bool) string { return "backends" + familySuffix(v6) }

func refusedSetName(v6 bool) string { return "refused" + familySuffix(v6) }

func refusedSet(vips ingress.VIPs, v6 bool) nft.Set {
	s := nft.Set{Name: refusedSetName(v6), Key: typeAddr(v6), Elems: map[string]string{}}
	for _, v := range vips {
		if v.Addr.Is6() == v6 && len(v.Backends) == 0 {
			s.Elems[keyAddr(v.Addr)] = ""
		}
	}
	return s
}

// refuseRules returns rules that refuse new connections to virtual addresses without backends.
func refuseRules(set string, v6 bool) []nft.Rule {
	return []nft.Rule{
		nft.R(nft.INet, nft.NFProto(v6), nft.CTNew(), nft.L4Proto(unix.IPPROTO_TCP), nft.In(set, nft.FieldDaddr(v6)), nft.RejectTCP()),
		nft.R(nft.INet, nft.NFProto(v6), nft.CTNew(), nft.In(set, nft.FieldDaddr(v6)), nft.RejectOf(v6)),
	}
}
