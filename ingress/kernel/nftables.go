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
	"github.com/swarmnet/swarmnet/ingress/kernel/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// Names of the balancer's tables, in the fabric and in sandboxes.
const (
	balancerTable = "swarmnet_balancer"
	vipTable      = "swarmnet_vip"
)

// maxMemos bounds the cache of sandboxes. If it is full, it is cleared, and each sandbox is read from the kernel once
// more.
const maxMemos = 4096

// NFTables is the Balancer for kernels without IPVS. All services share one map. There is no rule for each service,
// but one for each number of backends, and adding a task adds one element:
//
//	map services4 { type inet_proto . inet_service : verdict }                        { tcp . 8080 : jump tcp_pick3v4 }
//	map tcp4 { typeof tcp dport . numgen random mod 65536 : ip daddr . tcp dport }     { 8080 . 0 : 10.0.1.2 . 80, … }
//	chain tcp_pick3v4 { dnat ip to tcp dport . numgen random mod 3 map @tcp4 }
//	chain prerouting { … vmap @services4; … dnat ip to tcp dport . numgen random mod 1 map @tcp4 }
//
// A transaction is not atomic for a packet that is being processed. The kernel fixes the packet's rules when it
// arrives, but reads maps when a rule looks them up. So if the number of backends changes at that moment, the packet
// may reach a new chain that has no rule for it yet, or select a removed backend. It then gets the first backend,
// which exists if there is any.
type NFTables struct {
	clocks *nft.Clocks
	counts bool // see Choice.Counting

	mu         sync.Mutex
	ports      map[string]*tableCache[portsAlone] // by namespace path
	vips       map[string]*tableCache[vipTableInput]
	noIPVSLeft map[string]bool // by namespace path: no IPVS objects are left
}

// portTableInput is the input of portTable.
type portTableInput struct {
	addrs []netip.Addr
	ports []ingress.Port
}

// portsAlone is the input of the fabric's tables if nftables balances all ports. afterIPVS is set while IPVS still has
// connections there.
type portsAlone struct {
	portTableInput
	afterIPVS bool
}

func (w portsAlone) tables() []nft.Table {
	return append([]nft.Table{portTable(w.addrs, w.ports)}, portHandover(w.addrs, w.ports, w.afterIPVS)...)
}

func restrictAlone(a, b portsAlone) (portsAlone, portsAlone) {
	if a.afterIPVS == b.afterIPVS { // otherwise a new table needs all its elements
		a.ports, b.ports = restrictPorts(a.ports, b.ports)
	}
	return a, b
}

// vipTableInput is the same for a sandbox.
type vipTableInput struct {
	vips      ingress.VIPs
	afterIPVS bool
}

// NewNFTables returns the balancer. The clocks are shared with other users of our tables in the same namespaces. nil
// means that there are none.
func NewNFTables(clocks *nft.Clocks) *NFTables {
	if clocks == nil {
		clocks = &nft.Clocks{}
	}
	return &NFTables{
		clocks: clocks, noIPVSLeft: map[string]bool{},
		ports: map[string]*tableCache[portsAlone]{}, vips: map[string]*tableCache[vipTableInput]{},
	}
}

// Name implements Balancer.
func (n *NFTables) Name() string { return "nft" }

// Told implements Balancer.
func (n *NFTables) Told() bool { return true }

// Ports implements Balancer.
func (n *NFTables) Ports(ctx context.Context, ns string, addrs []netip.Addr, ports []ingress.Port) (int, error) {
	return n.takeOver(ctx, ns, oursInFabric(addrs), func(afterIPVS bool) (int, error) {
		want := portsAlone{portTableInput{addrs, ports}, afterIPVS}
		return ensureIn(ctx, n, nft.WithKept, n.ports, ns, want, restrictAlone, portsAlone.tables)
	})
}

// VIPs implements Balancer. A sandbox that has never had virtual addresses gets no table, so that the kernel need not
// track its connections.
func (n *NFTables) VIPs(ctx context.Context, ns string, vips ingress.VIPs) (int, error) {
	if len(vips) == 0 {
		if there, err := n.hasVIPTable(ns); err != nil || !there {
			return 0, err
		}
	}
	return n.takeOver(ctx, ns, oursInSandbox, func(afterIPVS bool) (int, error) {
		return n.ensureVIPs(ctx, ns, vipTableInput{vips, afterIPVS})
	})
}

// takeOver calls ensure to update the tables of a namespace, and retires the services that IPVS has left there.
func (n *NFTables) takeOver(ctx context.Context, ns string, ours func(ipvs.Key) bool,
	ensure func(afterIPVS bool) (int, error),
) (int, error) {
	_, left, err := n.retire(ctx, ns, ours, func(all ipvs.Table) ipvs.Table { return all })
	if err != nil {
		return 0, err
	}
	changes, err := ensure(left)
	if err != nil || !left {
		return changes, err
	}
	retired, left, err := n.retire(ctx, ns, ours, ipvs.Retired)
	if err != nil || left || plan.From(ctx).IsDry() {
		return changes + retired, err
	}
	last, err := ensure(false)
	return changes + retired + last, err
}

func (n *NFTables) ensureVIPs(ctx context.Context, ns string, want vipTableInput) (int, error) {
	restrict := func(a, b vipTableInput) (vipTableInput, vipTableInput) {
		if a.afterIPVS == b.afterIPVS { // see restrictAlone
			a.vips, b.vips = restrictVIPs(a.vips, b.vips)
		}
		return a, b
	}
	return ensureIn(ctx, n, nft.With, n.vips, ns, want, restrict, func(w vipTableInput) []nft.Table {
		t := n.counting(vipsTable(w.vips))
		if w.afterIPVS {
			t.Chains = append(t.Chains, afterIPVSChain())
		}
		return append([]nft.Table{t}, vipHandover(w.vips, w.afterIPVS)...)
	})
}

func (n *NFTables) hasVIPTable(ns string) (there bool, err error) {
	err = nft.With(ns, n.clocks, func(c *nft.Conn) error {
		have, err := c.Observe(nft.INet, vipTable)
		there = have != nil
		return err
	})
	return there, err
}

// RemovePorts implements Balancer.
func (n *NFTables) RemovePorts(ctx context.Context, ns string, addrs []netip.Addr) error {
	err := withNFT(ns, func(c *nft.Conn) error {
		return errors.Join(c.Remove(nft.INet, balancerTable), c.Remove(nft.IPv4, handoverName),
			c.Remove(nft.IPv6, handoverName))
	})
	if err != nil {
		return err
	}
	_, _, err = shrink(ctx, ns, oursInFabric(addrs), func(ipvs.Table) ipvs.Table { return nil })
	return err
}

// retire is shrink for the objects that IPVS has left. It does not read a namespace again that has none.
func (n *NFTables) retire(ctx context.Context, ns string, ours func(ipvs.Key) bool, keep func(ipvs.Table) ipvs.Table) (
	changes int, left bool, err error,
) {
	n.mu.Lock()
	clean := n.noIPVSLeft[ns]
	n.mu.Unlock()
	if clean {
		return 0, false, nil
	}
	changes, left, err = shrink(ctx, ns, ours, keep)
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.noIPVSLeft) >= maxMemos {
		clear(n.noIPVSLeft)
	}
	n.noIPVSLeft[ns] = err == nil && !left && changes == 0
	return changes, left, err
}

// ensureIn updates the tables of a namespace. Only one goroutine may use a namespace at a time.
func ensureIn[T any](ctx context.Context, n *NFTables, with withConn, all map[string]*tableCache[T], ns string, want T, restrict func(a, b T) (T, T), build func(T) []nft.Table) (changes int, err error) {
	n.mu.Lock()
	m := all[ns]
	if m == nil {
		if len(all) >= maxMemos {
			clear(all)
		}
		m = &tableCache[T]{}
		all[ns] = m
	}
	n.mu.Unlock()
	err = with(ns, n.clocks, func(c *nft.Conn) error {
		changes, err = m.ensure(ctx, c, want, restrict, build)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) { // the namespace no longer exists
		n.mu.Lock()
		delete(all, ns)
		n.mu.Unlock()
	}
	return changes, err
}

// withNFT calls fn with a connection to the nftables of a namespace.
func withNFT(path string, fn func(*nft.Conn) error) error {
	return nft.With(path, &nft.Clocks{}, fn)
}

// withConn is nft.With or nft.WithKept.
type withConn func(path string, clocks *nft.Clocks, fn func(*nft.Conn) error) error

func portTable(addrs []netip.Addr, ports []ingress.Port) nft.Table {
	t := nft.Table{Family: nft.INet, Name: balancerTable}
	pre := nft.Chain{Name: "prerouting", Base: base("nat", unix.NF_INET_PRE_ROUTING, priorityDstNAT)}
	var chains []nft.Chain
	for _, addr := range addrs {
		v6 := addr.Is6()
		services := nft.Set{Name: "services" + suffix(v6), Key: nft.Concat(nft.TypeProto, nft.TypePort), Verdict: true, Elems: map[string]string{}}
		hashed := newSticky(v6)
		p := newPortPicks(hashed, false)
		for _, port := range ports {
			if list := port.Near(v6); len(list) > 0 { // without backends, the host refuses connections, and the fabric has no socket for the port
				services.Elems[keyProto(port.Protocol)+keyPort(port.Published)] = p.add(port, list)
			}
		}
		chosen := []nft.Part{nft.Daddr(addr.AsSlice()), nft.CTNew()} // see vipsTable
		pre.Rules = append(pre.Rules, nft.R(nft.INet, slices.Concat([]nft.Part{nft.NFProto(v6)}, chosen,
			[]nft.Part{nft.Jump(services.Name, nft.FieldProto, nft.FieldPort)})...))
		pre.Rules = append(pre.Rules, p.first(chosen...)...)
		t.Sets = append(append(t.Sets, p.sets()...), services)
		chains = slices.Concat(chains, p.chains(), hashed.addTo(&t))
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
// The chain output has the type nat, so it sees only the first packet of a connection. The rules that match the
// connection's state exist even without virtual addresses, because the kernel tracks connections in a namespace only
// while a rule needs it. If all tasks drain, the last dnat rule is removed. Without these rules, the translation of
// established connections would stop then.
func vipsTable(vips ingress.VIPs) nft.Table {
	t, translate, refuse := forwardingTable(vips)
	out := nft.Chain{Name: "output", Base: base("nat", unix.NF_INET_LOCAL_OUT, priorityDstNAT)}
	out.Rules = slices.Concat(translate, refuse)
	t.Chains = append(t.Chains, out)
	return t
}

// forwardingTable returns the part of a sandbox's table that both balancers have. It balances the packets that the
// sandbox forwards, as a VPN server does, because IPVS never sees those. Its rules also suit the sandbox's own packets.
func forwardingTable(vips ingress.VIPs) (t nft.Table, translate, refuse []nft.Rule) {
	t = nft.Table{Family: nft.INet, Name: vipTable}
	for _, v6 := range families {
		services := nft.Set{Name: "vips" + suffix(v6), Key: typeAddr(v6), Verdict: true, Elems: map[string]string{}}
		backends := nft.Set{Name: backendsMap(v6), Key: nft.Concat(typeAddr(v6), nft.TypeNumber), Data: typeAddr(v6), Elems: map[string]string{}}
		refused := refusedSet(vips, v6)
		p := picks{v6: v6, made: map[int]nft.Chain{}, dnat: func(n int) nft.Part {
			return nft.DNATMap(v6, false, backends.Name, nft.FieldDaddr(v6), nft.FieldRandom(uint32(n)))
		}}
		for _, v := range vips {
			if v.Addr.Is6() != v6 || len(v.Backends) == 0 {
				continue
			}
			serving := v.Serving()
			services.Elems[keyAddr(v.Addr)] = p.of(len(serving))
			for i, b := range serving {
				backends.Elems[keyAddr(v.Addr)+keySlot(i)] = keyAddr(b)
			}
		}
		translate = append(translate, nft.R(nft.INet, nft.NFProto(v6), nft.Jump(services.Name, nft.FieldDaddr(v6))),
			p.rule(1))
		refuse = append(refuse, refuseRules(refused.Name, v6)...)
		t.Sets = append(t.Sets, backends, services, refused)
		t.Chains = append(t.Chains, p.chains()...)
	}
	pre := nft.Chain{Name: "prerouting", Base: base("nat", unix.NF_INET_PRE_ROUTING, priorityDstNAT)}
	forward := nft.Chain{Name: "forward", Base: base("filter", unix.NF_INET_FORWARD, priorityFilter)}
	pre.Rules, forward.Rules = slices.Clone(translate), slices.Clone(refuse)
	t.Chains = append(t.Chains, pre, forward)
	return t, translate, refuse
}

func backendsMap(v6 bool) string { return "backends" + suffix(v6) }

func refusedSet(vips ingress.VIPs, v6 bool) nft.Set {
	s := nft.Set{Name: "refused" + suffix(v6), Key: typeAddr(v6), Elems: map[string]string{}}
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
