package allocator

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/manager/internal/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
)

// Run plans on a draft. It returns the time at which it must run again even if the state does not change, or zero.
func Run(d *state.Draft) time.Time { return Follow(agenda.Everything(d)) }

// Follow is Run for what is on an agenda.
func Follow(a *agenda.Agenda) time.Time {
	d := a.Draft()
	cluster, ok := d.View().Cluster()
	if !ok {
		return time.Time{}
	}
	p := &planner{d: d, view: d.View().Shared(), cluster: cluster}
	due := a.Once(agenda.AllocateNetworks, p.networks)
	due = agenda.Earlier(due, a.Once(agenda.AllocateNodes, p.nodes))
	due = agenda.Earlier(due, p.services(a.Pass(agenda.AllocateServices, nil)))
	return agenda.Earlier(due, p.tasks(a.Pass(agenda.AllocateTasks, nil)))
}

// pools returns the address pools of the cluster. It adds the default pool for a family without one, because networks
// may need addresses of both.
func pools(c swarmnet.Cluster) []swarmnet.AddrPool {
	out := slices.Clone(c.Spec.AddrPools)
	has := func(is6 bool) bool {
		return slices.ContainsFunc(c.Spec.AddrPools, func(p swarmnet.AddrPool) bool { return p.Base.Addr().Is6() == is6 })
	}
	if !has(false) {
		out = append(out, swarmnet.DefaultClusterSpec().AddrPools...)
	}
	if !has(true) {
		out = append(out, ipam.ULA("cluster", string(c.ID)))
	}
	return out
}

type planner struct {
	d       *state.Draft
	view    state.Shared
	cluster swarmnet.Cluster
	wait    *agenda.Wait // of the current look
}

// routes returns the routes that the nodes report.
func (p *planner) routes() []netip.Prefix {
	var out []netip.Prefix
	for n := range p.view.Nodes() {
		out = append(out, n.Description.Routes...)
	}
	return out
}

// networks allocates VNIs and subnets.
func (p *planner) networks(w *agenda.Wait) {
	w.On(agenda.Networks)
	var todo []swarmnet.Network
	for n := range p.view.Networks() {
		if !n.Allocated() {
			todo = append(todo, *n)
		}
	}
	slices.SortFunc(todo, func(a, b swarmnet.Network) int { return cmp.Compare(a.Meta.Created, b.Meta.Created) })
	for _, n := range todo {
		w.On(agenda.Nodes) // their routes
		vni, _ := n.Spec.WantedVNI()
		if vni == 0 {
			var ok bool
			if vni, ok = p.d.View().FreeVNI(); !ok {
				continue
			}
		}
		if subnets, ok := p.subnets(n); ok {
			p.d.Do(state.AllocateNetwork{ID: n.ID, VNI: vni, Subnets: subnets})
		}
	}
}

// subnets returns the subnets for a network: those that its spec names, and otherwise free ones that do not overlap
// with the routes of the nodes. IPv4 is always included, IPv6 only if requested. Without an IPv6 pool, the cluster uses
// its own unique local addresses.
func (p *planner) subnets(n swarmnet.Network) ([]swarmnet.Subnet, bool) {
	var out []swarmnet.Subnet
	for i, wish := range ipam.Wishes(n.Spec) {
		prefix := wish.Subnet
		if !prefix.IsValid() {
			used := slices.Collect(p.view.Subnets())
			var ok bool
			if prefix, ok = ipam.NextBeside(pools(p.cluster), i == 1, used, p.routes()); !ok {
				return nil, false
			}
		}
		out = append(out, ipam.Make(prefix, wish, n.Spec.Internal))
	}
	return out, true
}

// nodes gives every node with a VXLAN address an address on the ingress network.
func (p *planner) nodes(w *agenda.Wait) {
	p.wait = w
	w.On(agenda.Networks, agenda.Nodes)
	ingress, ok := p.d.View().IngressNetwork()
	if !ok || !ingress.Allocated() {
		return
	}
	var todo []swarmnet.Node
	for n := range p.view.Nodes() {
		if len(n.Ingress) == 0 && n.Description.VTEP.IsValid() {
			todo = append(todo, *n)
		}
	}
	slices.SortFunc(todo, func(a, b swarmnet.Node) int { return cmp.Compare(a.Index, b.Index) })
	for _, n := range todo {
		if addrs, ok := p.addrs(ingress, nil); ok {
			p.d.Do(state.AllocateNodeIngress{Node: n.ID, Addrs: addrs})
		}
	}
}

// awaitsReports returns the reason why a network gives out no address after a recovery, or "".
func (p *planner) awaitsReports(n swarmnet.Network) string {
	why, until := p.d.View().AwaitsReports(n, p.d.Now())
	p.wait.Until(until)
	return why
}

// addrs chooses a free address on each subnet of a network, for a task unless that is nil.
func (p *planner) addrs(n swarmnet.Network, t *swarmnet.Task) ([]netip.Prefix, bool) {
	p.wait.On(agenda.Addresses(n.ID), agenda.Networks, agenda.Nodes)
	if p.awaitsReports(n) != "" {
		return nil, false
	}
	var out []netip.Prefix
	for _, sub := range n.Subnets {
		var a netip.Addr
		var due time.Time
		is6 := sub.Prefix.Addr().Is6()
		if t != nil {
			a, due = p.d.View().InheritedAddr(t, n.ID, is6, p.d.Now())
		}
		if !a.IsValid() {
			a, due = p.d.View().FreeAddr(n.ID, is6, p.d.Now())
		}
		if p.wait.Until(due); !a.IsValid() {
			return nil, false
		}
		out = append(out, netip.PrefixFrom(a, sub.Prefix.Bits()))
	}
	return out, len(out) > 0
}
