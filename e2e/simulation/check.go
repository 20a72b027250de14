package simulation

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

const (
	lookEvery = 200 * time.Millisecond
	// nameDelay is the time after which a node must know a state that has not changed. It is longer than any delay
	// until a name has an address.
	nameDelay = 3 * time.Second
	// steady is the corresponding time after a node's failure. It is longer than the detection of a dead node and the
	// changes that follow.
	steady = 6 * time.Second
)

// look checks on every node the conditions that must hold at any time, and schedules the next look.
func (w *World) look() {
	if w.judgesNetworks() {
		w.checkTablesAtRest()
	}
	for _, client := range some(w, w.watched()) {
		if d := client.daemon; d != nil && d.have && d.names != nil && w.now-d.since > nameDelay && d.isDueForLook() {
			d.looked = w.now
			for _, id := range some(w, sorted(d.planned.Services)) {
				d.lookAt(d.planned.Services[id])
			}
		}
	}
	w.after(lookEvery, w.look)
}

// isDueForLook reports whether the node's kernel has changed since the last look at it, or that look is long ago.
func (d *daemon) isDueForLook() bool {
	age := d.w.now - d.looked
	hasChanged := d.kernel.at > d.looked && age >= 2*lookEvery
	return hasChanged || age >= nameDelay
}

// some returns all that a check could look at, but in a large cluster only a few in a row, from a random place on.
func some[T any](w *World, all []T) []T {
	const few = 3
	if w.figures == nil || len(all) <= few {
		return all
	}
	return all[w.rnd.IntN(len(all)-few+1):][:few]
}

// lookAt checks one service on one node while a task of the service is running and reachable from there. The service's
// names must have addresses, and its published ports must have backends. Once the reachable nodes have not changed for
// a while, at least one of these tasks must answer.
func (d *daemon) lookAt(s model.Service) {
	living := d.living(s.ID, d.planned)
	if s.Removing || len(living) == 0 { // a service in removal has no names
		return
	}
	settled := d.settled()
	for _, att := range s.Spec.Networks {
		// A follower lacks an endpoint whose address it still uses, and may have the task's others.
		living := filter(living, func(a alive) bool { return a.ep.Network == att.Network })
		isUsed := slices.ContainsFunc(d.want.Tasks, func(t desired.Task) bool { return slices.Contains(t.Lookup, att.Network) })
		if !isUsed || len(living) == 0 {
			continue
		}
		var names []string
		for _, name := range append([]string{s.Spec.Name}, att.Aliases...) {
			names = append(names, "tasks."+name)
			if !d.usesVIPOf(s.ID) {
				names = append(names, name)
			}
		}
		for _, name := range names {
			a, ok := d.names.Lookup(records.Client{Networks: []model.NetworkID{att.Network}}, strings.ToLower(name))
			switch tasks := s.Spec.EndpointMode == model.EndpointDNSRR || strings.HasPrefix(name, "tasks."); {
			case !ok:
				d.w.fail("%s: %s is NXDOMAIN, and %s runs and is reached", d.name, name, living[0].task)
			case len(a.Addrs) == 0:
				d.w.fail("%s: %s has no address, and %s runs and is reached", d.name, name, living[0].task)
			case tasks && settled && !slices.ContainsFunc(a.Addrs, func(a netip.Addr) bool { return d.answers(s.ID, a, d.planned) }):
				d.w.fail("%s: %s is %v, none of which answers, and %s runs and is reached", d.name, name, a.Addrs, living[0].task)
			}
		}
	}
	// Ports lead only to a task's endpoint with the default route. A node that follows the gossip tables lacks that one
	// if its address or network clashes with one that the node still uses. A task whose network has closed while its node
	// was down has none, and is being replaced.
	living = slices.DeleteFunc(d.living(s.ID, d.kernel.set), func(a alive) bool {
		t, _ := d.w.truth().Task(a.ep.Task)
		mayLackRoute := d.kernel.set.TablesRevision != 0 || t.Displaced
		return mayLackRoute && !a.ep.DefaultRoute
	})
	// A restore may bring back a removed service. Its ports follow the plan with the kernel's next pass.
	isBeingRestored := d.kernel.set.Services[s.ID].Removing
	if len(living) == 0 || isBeingRestored {
		return
	}
	for _, p := range d.kernel.mesh.Ports {
		if p.Service != s.ID || p.Mode != model.PublishIngress {
			continue
		}
		answers := func(b ingress.Backend) bool { return d.answers(s.ID, b.Addr, d.kernel.set) }
		staysUnanswered := settled && !slices.ContainsFunc(p.Backends, answers)
		if len(p.Backends) == 0 || staysUnanswered {
			d.w.fail("%s: port %d leads to %v, and %s runs and is reached", d.name, p.Published, p.Backends, living[0].task)
		}
	}
}

// settled reports whether, for long enough, neither the nodes that this one reaches nor their daemons have changed.
func (d *daemon) settled() bool {
	if d.w.now-d.w.ended < time.Second {
		return false
	}
	followsTables := d.planned.TablesRevision != 0 || d.kernel.set.TablesRevision != 0
	if followsTables && d.w.now < d.gossip.stalledUntil { // without a session, it cannot learn of changes sooner
		return false
	}
	for _, n := range d.w.nodes {
		if n != d.node && d.w.now-d.w.link(d.node, n).since < steady {
			return false
		}
		lacksDaemon := n.on && n.daemon == nil
		hasNewDaemon := n.daemon != nil && d.w.now-n.daemon.since < steady
		if lacksDaemon || hasNewDaemon {
			return false
		}
	}
	return true
}

type alive struct {
	ep   model.PeerEndpoint
	task string
}

// living returns the service's endpoints that are ready and reachable. It only returns those that the node has known
// for long enough.
func (d *daemon) living(id model.ServiceID, set model.AssignmentSet) []alive {
	var out []alive
	for _, ep := range set.Endpoints {
		if ep.Service != id || ep.Desired != model.DesireRunning || ep.State != model.TaskRunning || set.Nodes[ep.Node].Status.State == model.NodeDown {
			continue
		}
		on := d.w.byID[ep.Node]
		if on.daemon == nil || !d.w.reaches(d.node, on) || d.w.now-max(d.w.link(d.node, on).since, on.daemon.since) < nameDelay {
			continue
		}
		r := on.daemon.runners[ep.Task]
		l := on.loads[ep.Task]
		if r != nil && l != nil && l.listens && !l.status.Stopping && d.w.now-r.rowsSince > nameDelay && r.rows[ep.ID] == gossip.EndpointReady {
			out = append(out, alive{ep, ep.TaskName})
		}
	}
	slices.SortFunc(out, func(a, b alive) int { return strings.Compare(a.task, b.task) })
	return out
}

// answers reports whether the address belongs to a task of the service that is running and reachable now. set has the
// addresses that the node knows.
func (d *daemon) answers(id model.ServiceID, a netip.Addr, set model.AssignmentSet) bool {
	for _, ep := range set.Endpoints {
		on := d.w.byID[ep.Node]
		if ep.Service != id || on == nil || !slices.ContainsFunc(ep.Addrs, func(p netip.Prefix) bool { return p.Addr() == a }) {
			continue
		}
		l := on.loads[ep.Task]
		return l != nil && l.status.Phase == executor.Running && d.w.reaches(d.node, on)
	}
	return false
}
