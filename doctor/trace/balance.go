package trace

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/affinity"
	"github.com/swarmnet/swarmnet/model"
)

// vipChoice names the tasks to which the sandbox's balancer leads, if the service has a choice of balancing.
func (t *tracer) vipChoice(a netip.Addr, s model.Service) bool {
	if !s.Spec.HasBalancing() {
		return true
	}
	for _, v := range ingress.ComputeVIPs(t.set, t.in.View)[t.stack] {
		if v.Addr == a {
			return t.choice(s.Spec, t.set.Self, v.Client, v.Serving(), t.set.Nodes[t.set.Self].Description.LeastForVIPs)
		}
	}
	return true
}

// portChoice does the same for a port on the mesh, at the address to of an entry node.
func (t *tracer) portChoice(p ingress.Port, entry model.NodeID, to netip.Addr) bool {
	spec := t.set.Services[p.Service].Spec
	if !spec.HasBalancing() || p.Mode != model.PublishIngress {
		return true
	}
	set := t.set
	set.Self = entry // near tasks are near that node
	for _, q := range ingress.ComputeMesh(set, t.in.View).Ports {
		if q.Key() == p.Key() && q.Service == p.Service {
			p = q
		}
	}
	client, hairpin := t.client, !t.client.IsValid() && !t.in.Host[t.stack] && entry == t.set.Self
	for _, ep := range t.endpointsOf(t.stack) {
		if hairpin && ep.DefaultRoute {
			client = ep.Addr(to.Is6())
		}
	}
	client = cmp.Or(client, t.set.Nodes[t.set.Self].Description.VTEP.Unmap())
	var serving []netip.Addr
	for _, b := range p.Near(client.Is6()) {
		serving = append(serving, b.Addr)
	}
	if buckets := p.Buckets(client.Is6()); buckets != nil {
		serving = []netip.Addr{buckets[affinity.Bucket(client)]}
	}
	return t.choice(spec, entry, client, serving, !hairpin && set.Nodes[entry].Description.LeastForPorts)
}

// choice emits the step. counts says whether the balancer of node by can count connections.
func (t *tracer) choice(
	spec model.ServiceSpec, by model.NodeID, client netip.Addr, serving []netip.Addr, counts bool,
) bool {
	if len(serving) == 0 {
		return t.fail("balance", "client "+client.String(), "no task takes connections of its address family")
	}
	var how []string
	if len(spec.Prefer) > 0 {
		how = append(how, fmt.Sprintf("prefer %s from node %s", strings.Join(spec.Prefer, ", "), t.node(by)))
	}
	if spec.Balance != model.BalanceAuto {
		how = append(how, spec.Balance.String())
	}
	who := "new connections go to"
	if spec.Affinity != model.AffinityNone {
		how, who = append(how, "affinity "+spec.Affinity.String()), fmt.Sprintf("client %s gets", client)
	}
	found := fmt.Sprintf("%s: %s %s", strings.Join(how, "; "), who, t.tasksAt(serving))
	switch why := spec.CannotBalance(t.set.Nodes[by].Description); {
	case why != "":
		return t.note("balance", found, fmt.Sprintf("node %s ignores this setting: %s", t.node(by), why))
	case spec.Balance == model.BalanceLeastConnections && !counts:
		return t.note("balance", found,
			"this path is balanced by nftables, which cannot count connections and picks a task at random")
	}
	return t.ok("balance", found)
}

// tasksAt returns the names and nodes of the tasks with some addresses, which must be ordered.
func (t *tracer) tasksAt(addrs []netip.Addr) string {
	var names []string
	for _, ep := range t.set.Endpoints {
		_, found := slices.BinarySearchFunc(addrs, ep.Addr(addrs[0].Is6()), netip.Addr.Compare)
		if found && ep.Service != "" {
			names = append(names, short(ep.TaskName)+" on node "+t.node(ep.Node))
		}
	}
	slices.Sort(names)
	if len(names) > most {
		names = append(names[:most], fmt.Sprintf("%d more", len(names)-most))
	}
	return strings.Join(names, ", ")
}
