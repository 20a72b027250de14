package simulation

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// checkPlan checks the conditions that each plan of a world with gossip tables must meet.
func (d *daemon) checkPlan() {
	d.checkNoTaskReturns()
	for _, t := range d.set.Tasks {
		// A user may drop a policy just before the removal. The follower's own copy of a removed service is not newer.
		v, ok := d.set.Services[t.Service]
		isNewer := v.Meta.Updated > d.lastKnown[t.Service].Meta.Updated
		if ok && (!v.Removing || isNewer) {
			d.lastKnown[v.ID] = v
		}
	}
	if d.set.TablesRevision == 0 {
		return
	}
	if len(d.w.faults) == 0 {
		d.w.fail("%s plans from the gossip tables, and nothing has failed", d.name)
	}
	if d.set.Revision != d.assigned.Revision || !sameMap(d.set.Tasks, d.assigned.Tasks) {
		d.w.fail("the gossip tables have changed the revision or the tasks of %s", d.name)
	}
	d.checkAddressesAreUnique()
}

// droppedEndpoint is one whose task has ended, as a node has learned in an epoch.
type droppedEndpoint struct {
	network model.NetworkID
	epoch   uint64
}

// checkNoTaskReturns checks that a task whose workload has ended stays out of use, once the node has dropped it.
func (d *daemon) checkNoTaskReturns() {
	set, view := d.reading.Set, d.reading.View
	maps.DeleteFunc(d.dropped, func(_ model.EndpointID, e droppedEndpoint) bool {
		_, isOnNetwork := set.Networks[e.network]           // a node that joins it again starts afresh
		return !isOnNetwork || e.epoch != set.Cluster.Epoch // a backup may bring back any task
	})
	for id, ep := range set.Endpoints {
		on := d.w.byID[ep.Node]
		if on == nil || ep.State != model.TaskRunning {
			continue
		}
		if l := on.loads[ep.Task]; l != nil && l.status.Phase < executor.Ended {
			continue
		}
		if row, _ := view.Row(id, ep.Node); row.State == gossip.EndpointDraining {
			d.dropped[id] = droppedEndpoint{ep.Network, set.Cluster.Epoch}
		}
		_, dropped := d.dropped[id]
		usable := len(gossip.Usable(set, view, []model.PeerEndpoint{ep})) > 0
		if dropped && usable {
			d.w.fail("%s has ended, and is back in use on %s", ep.TaskName, d.name)
		}
	}
}

// checkAddressesAreUnique checks that no two endpoints, services or nodes have one address.
func (d *daemon) checkAddressesAreUnique() {
	holders := map[netip.Addr]string{}
	hold := func(a netip.Addr, holder string) {
		if other, taken := holders[a]; taken {
			d.w.fail("%s: %s and %s have %s", d.name, min(holder, other), max(holder, other), a)
		}
		holders[a] = holder
	}
	for _, ep := range d.set.Endpoints {
		for _, p := range ep.Addrs {
			hold(p.Addr(), ep.TaskName)
		}
	}
	for _, v := range d.set.Services {
		for _, vip := range v.VIPs {
			if _, known := d.set.Networks[vip.Network]; known {
				hold(vip.Addr, v.Spec.Name)
			}
		}
	}
	for _, n := range d.set.Nodes {
		for _, p := range n.Ingress {
			hold(p.Addr(), n.Name())
		}
	}
}

// tableChecks says when the tables at rest are judged.
type tableChecks struct {
	checked  time.Duration // the last time
	leader   *node
	ledSince time.Duration
}

// restsFor is the time without a change of links and daemons after which the gossip has recovered from it.
const restsFor = 12 * time.Second

// isAtRest reports whether the managers' state is not changing, and the gossip has long been able to reach all nodes.
func (w *World) isAtRest() bool {
	if w.now-w.relinked < restsFor || w.now-max(w.changedAt, w.ended) < nameDelay || w.leader() == nil {
		return false
	}
	reached := []*node{w.leader()}
	for i := 0; i < len(reached); i++ {
		reached = append(reached, filter(w.nodes, func(n *node) bool { return w.talks(reached[i], n) && !slices.Contains(reached, n) })...)
	}
	isNew := func(n *node) bool {
		return n.daemon.reading == nil || len(n.inState().Ingress) == 0 && n.daemon.peer == nil
	}
	return len(reached) == len(w.nodes) && !slices.ContainsFunc(w.nodes, isNew)
}

// awaitsRepair reports whether the nodes have heard of different tables, and the gossip has had fewer than three repairs.
// With many lost packets, a node may miss a batch, each of its pulls, and the first repairs.
func (w *World) awaitsRepair() bool {
	revisions, since := map[uint64]bool{}, w.changedAt+nameDelay
	for _, n := range w.nodes {
		since = max(since, n.daemon.gossip.stalledUntil) // a download doubles its timeout with each lost pull
		var reader tables.Reader
		revisions[reader.Newest(n.daemon.gossip.speaker, n.daemon.set).Revision] = true
	}
	return len(revisions) > 1 && w.now-since < 3*repairPeriod
}

// checkTablesAtRest checks all nodes, with or without a session, once for each state that lasts.
func (w *World) checkTablesAtRest() {
	if leader := w.leader(); leader != w.tableChecks.leader {
		w.tableChecks.leader, w.tableChecks.ledSince = leader, w.now
	}
	hasNewLeader := w.now-w.tableChecks.ledSince < nameDelay // the last one may not have published its last entries
	if w.tableChecks.checked > max(w.changedAt, w.relinked) || hasNewLeader || !w.isAtRest() || w.awaitsRepair() {
		return
	}
	// A node with a session waits for that to time out before it follows newer tables.
	isBusy := func(n *node) bool {
		return n.daemon.planning || n.daemon.applying || n.daemon.tablesDue.After(w.time())
	}
	if slices.ContainsFunc(w.nodes, isBusy) {
		return
	}
	w.tableChecks.checked = w.now
	truth := dispatcher.Assignments(w.truth(), "")
	for _, n := range w.nodes {
		d := n.daemon
		if d.planned.Cluster.Epoch != truth.Cluster.Epoch { // after a restore, only a session helps
			if d.planned.TablesRevision > w.reached[d.planned.Cluster.Epoch] {
				w.fail("%s follows the tables of another epoch", d.name)
			}
			continue
		}
		d.checkEndpoints(truth)
		d.checkPorts(truth)
		d.checkNames(truth)
		for _, t := range d.want.Tasks {
			d.checkFilter(truth, t)
		}
	}
	w.checkRequests(truth)
}

// checkEndpoints checks that the node has the managers' endpoints on all ready nodes, as far as it can have them.
func (d *daemon) checkEndpoints(truth model.AssignmentSet) {
	set := d.planned
	onReadyNode := func(ep model.PeerEndpoint) bool {
		return ep.Node != d.id && truth.Nodes[ep.Node].Status.State == model.NodeReady
	}
	for _, id := range sorted(set.Endpoints) {
		ep := set.Endpoints[id]
		ep.Preferred, ep.PreferredByPorts = false, false // the node's own choice, which checkRequests judges
		if onReadyNode(ep) && !truth.Endpoints[id].Equal(ep) {
			d.w.fail("%s keeps an old form of %s", d.name, ep.TaskName)
		}
	}
	for _, id := range sorted(truth.Endpoints) {
		ep := truth.Endpoints[id]
		_, onNetwork := set.Networks[ep.Network]
		forwarded := truth.Services[ep.Service].OnMesh() && truth.Services[ep.Service].On(ep.Network)
		needed := onNetwork || forwarded && !d.keepsClashingNetwork(truth, truth.Networks[ep.Network])
		if _, has := set.Endpoints[id]; onReadyNode(ep) && needed && !has && !d.ownsAddressOf(ep) {
			d.w.fail("%s lacks %s", d.name, ep.TaskName)
		}
	}
}

// ownsAddressOf reports whether an endpoint of this node still has an address that the managers have given to ep.
func (d *daemon) ownsAddressOf(ep model.PeerEndpoint) bool {
	return slices.ContainsFunc(ep.Addrs, func(p netip.Prefix) bool { return d.ownsAddress(p.Addr()) })
}

// usesVIPOf reports whether an endpoint of this node still has an address that has become a virtual IP of a service.
func (d *daemon) usesVIPOf(id model.ServiceID) bool {
	v, _ := d.w.truth().Service(id)
	return slices.ContainsFunc(v.VIPs, func(vip model.VIP) bool { return d.ownsAddress(vip.Addr) })
}

func (d *daemon) ownsAddress(a netip.Addr) bool {
	for _, own := range d.planned.Endpoints {
		if own.Node == d.id && slices.ContainsFunc(own.Addrs, func(p netip.Prefix) bool { return p.Addr() == a }) {
			return true
		}
	}
	return false
}

// keepsClashingNetwork reports whether the node is still on a removed network with the VNI or the subnet of n.
func (d *daemon) keepsClashingNetwork(truth model.AssignmentSet, n model.Network) bool {
	for id, kept := range d.planned.Networks {
		_, exists := truth.Networks[id]
		if !exists && (kept.VNI == n.VNI || kept.Subnets[0].Prefix.Overlaps(n.Subnets[0].Prefix)) {
			return true
		}
	}
	return false
}

// receiver returns the running workload that gets this node's packets for an address, or nil.
func (d *daemon) receiver(a netip.Addr) *workload { return d.receiverIn(d.planned, a) }

// receiverIn is receiver for a node that has applied set.
func (n *node) receiverIn(set model.AssignmentSet, a netip.Addr) *workload {
	has := func(p netip.Prefix) bool { return p.Addr() == a }
	on := n // a container on the node's own bridge answers first
	for _, id := range sorted(on.loads) {
		if l := on.loads[id]; l.there() && slices.ContainsFunc(l.addrs, has) {
			return l
		}
	}
	for _, ep := range set.Endpoints {
		if ep.Node != "" && slices.ContainsFunc(ep.Addrs, has) {
			on = n.w.byID[ep.Node]
		}
	}
	for _, id := range sorted(on.loads) {
		if l := on.loads[id]; l.there() && slices.ContainsFunc(l.addrs, has) {
			return l
		}
	}
	return nil
}

// checkPorts checks that the node has the managers' ports, that each leads to its own service, and that a service keeps
// its last task on this node.
func (d *daemon) checkPorts(truth model.AssignmentSet) {
	ports := map[uint16]ingress.Port{}
	for _, p := range d.kernel.mesh.Ports {
		ports[p.Published] = p
		v := truth.Services[p.Service]
		if !slices.ContainsFunc(v.Ports, func(q model.PortSpec) bool { return q.Published == p.Published }) {
			d.w.fail("%s still publishes port %d", d.name, p.Published)
		}
		for _, b := range p.Backends {
			if l := d.receiver(b.Addr); l != nil && l.task.Service != p.Service {
				d.w.fail("%s: port %d of %s leads to %s", d.name, p.Published, v.Spec.Name, l.task.Name())
			}
		}
	}
	for _, id := range sorted(truth.Services) {
		v := truth.Services[id]
		for _, p := range v.IngressPorts() {
			switch port := ports[p.Published]; {
			case v.Removing:
			case port.Service != id:
				d.w.fail("%s does not publish port %d of %s", d.name, p.Published, v.Spec.Name)
			case len(port.Backends) == 0 && d.serves(id):
				d.w.fail("%s: port %d has no backend, and a task of %s serves here", d.name, p.Published, v.Spec.Name)
			}
		}
	}
}

// serves reports whether a workload of a service accepts connections on this node.
func (d *daemon) serves(id model.ServiceID) bool {
	for _, t := range d.want.Tasks {
		if l := d.loads[t.ID]; t.Service == id && t.Wanted() && l != nil && l.listens && !l.status.Stopping {
			return true
		}
	}
	return false
}

// checkNames checks that the names of a service resolve only to its own virtual IPs and tasks.
func (d *daemon) checkNames(truth model.AssignmentSet) {
	for _, id := range sorted(d.planned.Services) {
		v := d.planned.Services[id]
		for _, att := range v.Spec.Networks {
			for _, name := range []string{v.Spec.Name, "tasks." + v.Spec.Name} {
				answer, found := d.names.Lookup(records.Client{Networks: []model.NetworkID{att.Network}}, name)
				if _, exists := truth.Services[id]; found && !exists {
					d.w.fail("%s still resolves %s", d.name, name)
				}
				for _, a := range answer.Addrs {
					if l := d.receiver(a); l != nil && l.task.Service != id {
						d.w.fail("%s: %s resolves to %s of %s", d.name, name, a, l.task.Name())
					}
				}
			}
		}
	}
}

// checkFilter checks that a task accepts only the clients that its policy allows. A removed service keeps its last one.
func (d *daemon) checkFilter(truth model.AssignmentSet, t desired.Task) {
	v, exists := truth.Services[t.Service]
	if !exists {
		v = d.lastKnown[t.Service]
	}
	if l := d.loads[t.ID]; !v.Spec.HasPolicy() || l == nil || !l.there() {
		return
	}
	if t.Filter == nil {
		d.w.fail("%s on %s accepts all clients, and has a policy", t.Name(), d.name)
		return
	}
	allowed := policy.Of(v.Spec)
	for _, peer := range t.Filter.Peers {
		if l := d.receiver(peer.Addr); l != nil && !allowed.Names(model.ServiceSource(l.task.ServiceName)) {
			d.w.fail("%s on %s accepts %s", t.Name(), d.name, l.task.Name())
		}
	}
}
