package simulation

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
)

// stopped checks the stop of a workload. At that time, no new connection may lead to it, neither on its own node nor on
// any node that the managers wait for.
func (w *World) stopped(on *node, t desired.Task, addrs []netip.Prefix) {
	for _, p := range addrs {
		if where := on.kernel.leads(t.ID, p.Addr()); where != "" {
			w.fail("%s is told to stop on %s, and %s there still leads to it", t.Name(), on.name, where)
		}
	}
	truth, ok := w.truth().Task(t.ID)
	if !ok || truth.Status.State.Terminal() || truth.Note != "" || truth.Desired < model.DesireShutdown {
		return // given up, not waited for, or stopped by the node itself
	}
	for _, n := range w.watched() {
		is, _ := w.truth().Node(n.id)
		if is.Status.State != model.NodeReady || is.Status.Since.After(truth.BalancedAt) || !w.reaches(n, on) {
			continue // the managers could not wait for a node that came back later
		}
		for _, p := range addrs {
			if where := n.kernel.leads(t.ID, p.Addr()); where != "" {
				w.fail("%s is told to stop on %s, and %s of %s still leads to it: %s, drained as of %d at %v; the node has applied %d, it has in force what follows from %d",
					t.Name(), on.name, where, n.name, truth, truth.Balanced, truth.BalancedAt.Sub(w.began), is.Applied, n.kernel.revision)
			}
		}
	}
}

// leads returns the kind of load balancer that sends new connections to the address of a task, or "".
func (k kernel) leads(task model.TaskID, a netip.Addr) string {
	for _, ep := range k.set.Endpoints {
		isHeir := ep.Task != task && slices.ContainsFunc(ep.Addrs, func(p netip.Prefix) bool { return p.Addr() == a })
		if isHeir && ep.Node != "" {
			return ""
		}
	}
	for _, p := range k.mesh.Ports {
		if slices.ContainsFunc(p.Backends, func(b ingress.Backend) bool { return b.Addr == a }) {
			return "a published port"
		}
	}
	for _, id := range sorted(k.vips) {
		for _, v := range k.vips[id] {
			if slices.Contains(v.Backends, a) {
				return "a virtual address in a sandbox"
			}
		}
	}
	return ""
}
