package simulation

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// A follower must serve every request that it would serve if the followers were frozen: if they kept their last
// assignments and ignored the tables. A request comes from a task or through a published port, and passes a chain of
// services, each of which calls the next. overlay/gossip/DESIGN.md names the exceptions.

// longestChain is the number of services that a request passes at most.
const longestChain = 3

// outsideClient is the client of the published ports.
var outsideClient = netip.MustParseAddr("203.0.113.7")

// dataPath is the way of packets through the cluster, if each node has applied a given set.
type dataPath struct {
	w     *World
	nodes map[*node]*nodePath
	calls map[call]outcome
}

// nodePath is one node's part of a dataPath.
type nodePath struct {
	set   model.AssignmentSet
	mesh  ingress.Mesh
	tasks map[model.TaskID]desired.Task
	names *records.Records
}

type call struct {
	client  *workload
	service model.ServiceID
}

// outcome has the workloads that answer a request, depending on the balancers' choices. mayFail is set if another choice
// loses it.
type outcome struct {
	servers []*workload
	mayFail bool
	// newest is the revision of the youngest task on its way. meetsCut is set if a link on that way is cut.
	newest   uint64
	meetsCut bool
}

func (w *World) newDataPath(setOf func(*node) model.AssignmentSet) *dataPath {
	p := &dataPath{w: w, nodes: map[*node]*nodePath{}, calls: map[call]outcome{}}
	for _, n := range w.nodes {
		set, view := setOf(n), n.probedView()
		want := desired.Compute(set, view, local)
		on := &nodePath{set: set, mesh: want.Mesh, tasks: map[model.TaskID]desired.Task{}, names: records.Compute(set, view)}
		for _, t := range want.Tasks {
			on.tasks[t.ID] = t
		}
		p.nodes[n] = on
	}
	return p
}

// probedView returns the node's view with the results of the agent's probes, which the simulation does not send.
func (n *node) probedView() gossip.View {
	view := n.daemon.reading.View
	view.Unreached, view.Answering = map[gossip.Way]bool{}, map[model.NodeID]bool{}
	for _, other := range n.w.nodes {
		view.Answering[other.id] = n.w.reaches(n, other)
		view.Unreached[gossip.Way{Node: other.id}] = !n.w.reaches(n, other)
	}
	return view
}

// receiver returns the workload at which a node's packets for an address arrive, or nil.
func (p *dataPath) receiver(from *node, a netip.Addr) *workload {
	l := from.receiverIn(p.nodes[from].set, a)
	if l == nil || !p.w.reaches(from, l.n) {
		return nil
	}
	return l
}

// admits reports whether the filter of a workload accepts packets from an address.
func (p *dataPath) admits(l *workload, from netip.Addr) bool {
	f := p.nodes[l.n].tasks[l.task.ID].Filter
	if f == nil {
		return true
	}
	isPeer := slices.ContainsFunc(f.Peers, func(peer policy.Peer) bool { return peer.Addr == from })
	inRange := slices.ContainsFunc(f.Ranges, func(r netip.Prefix) bool { return r.Contains(from) })
	return isPeer || inRange
}

// sourceFor returns the workload's address on the network of a server's address. The server may be nil.
func (l *workload) sourceFor(server *workload, to netip.Addr) netip.Addr {
	for _, p := range l.addrs {
		if a := p.Addr(); server != nil && l.networks[a] == server.networks[to] && a.Is4() == to.Is4() {
			return a
		}
	}
	return netip.Addr{}
}

// connect returns the outcome of a connection to one of a service's backends. client is nil for a published port.
func (p *dataPath) connect(from *node, client *workload, service model.ServiceID, backends []netip.Addr) (out outcome) {
	for _, a := range backends {
		server, source := p.receiver(from, a), outsideClient
		if client != nil {
			source = client.sourceFor(server, a)
		}
		listens := server != nil && server.task.Service == service && server.listens && !server.isAiling()
		accepts := listens && p.admits(server, source)
		replies := accepts && (client == nil || p.receiver(server.n, source) == client)
		if replies {
			out.servers, out.newest = append(out.servers, server), max(out.newest, server.task.Meta.Created)
		} else {
			out.mayFail = true
		}
	}
	// A balancer may be empty because it has dropped the tasks beyond a cut.
	for _, ep := range p.nodes[from].set.Endpoints {
		isChosen := len(backends) == 0 || slices.ContainsFunc(ep.Addrs, func(a netip.Prefix) bool { return slices.Contains(backends, a.Addr()) })
		if ep.Service == service && isChosen && ep.Node != "" && !p.w.reaches(from, p.w.byID[ep.Node]) {
			out.meetsCut = true
		}
	}
	out.mayFail = out.mayFail || len(backends) == 0
	return out
}

// throughPort returns the outcome of a connection to a service's published port on a node.
func (p *dataPath) throughPort(n *node, service model.ServiceID, overIPv6 bool) outcome {
	var backends []netip.Addr
	for _, port := range p.nodes[n].mesh.Ports {
		if port.Service == service {
			for _, b := range port.Backends {
				backends = append(backends, b.Addr)
			}
		}
	}
	backends = filter(backends, func(a netip.Addr) bool { return a.Is6() == overIPv6 })
	return p.connect(n, nil, service, backends)
}

// byName returns the outcome of a workload's connection to the name of a service.
func (p *dataPath) byName(client *workload, v model.Service) outcome {
	if out, known := p.calls[call{client, v.ID}]; known {
		return out
	}
	on := p.nodes[client.n]
	t := on.tasks[client.task.ID]
	answer, _ := on.names.Lookup(records.Client{Networks: t.Lookup}, v.Spec.Name)
	hasRoute := func(a netip.Addr) bool { // a task may be older than its network's IPv6
		return a.Is4() || slices.ContainsFunc(client.addrs, func(p netip.Prefix) bool { return p.Contains(a) })
	}
	backends := filter(answer.Addrs, hasRoute)
	for _, vip := range t.VIPs {
		if slices.Contains(answer.Addrs, vip.Addr) && hasRoute(vip.Addr) {
			backends = vip.Backends
		}
	}
	out := p.connect(client.n, client, v.ID, backends)
	p.calls[call{client, v.ID}] = out
	return out
}

// passOn returns the outcome of a request whose servers so far call a further service.
func (p *dataPath) passOn(before outcome, v model.Service) outcome {
	after := before
	after.servers = nil
	for _, client := range before.servers {
		out := p.byName(client, v)
		after.mayFail, after.meetsCut = after.mayFail || out.mayFail, after.meetsCut || out.meetsCut
		after.newest = max(after.newest, out.newest)
		for _, server := range out.servers {
			if !slices.Contains(after.servers, server) {
				after.servers = append(after.servers, server)
			}
		}
	}
	return after
}

// requestCheck compares the cluster with its twin, in which the followers are frozen.
type requestCheck struct {
	w              *World
	truth          model.AssignmentSet
	actual, frozen *dataPath
	frozenSince    uint64 // the revision at which the first follower lost its session
	// unchanged are the services that ran when the followers lost their sessions, and that no user has changed since.
	unchanged []model.Service
	// heardToStop has the tasks that are to stop in the last assignments of a follower.
	heardToStop map[model.TaskID]bool
}

// checkRequests checks the requests of all followers, in a cluster at rest.
func (w *World) checkRequests(truth model.AssignmentSet) {
	var followers []*node
	frozenSince := uint64(math.MaxUint64)
	for _, n := range w.nodes {
		if n.daemon.planned.Cluster.Epoch != truth.Cluster.Epoch { // after a restore, only a session helps
			return
		}
		if n.daemon.planned.TablesRevision != 0 {
			followers = append(followers, n)
			frozenSince = min(frozenSince, n.frozen.Revision)
		}
	}
	if len(followers) == 0 {
		return
	}
	c := requestCheck{w: w, truth: truth, frozenSince: frozenSince, heardToStop: map[model.TaskID]bool{}}
	hadIdleTask := map[model.ServiceID]bool{}
	for _, n := range followers {
		wasAway := func(ep model.PeerEndpoint) bool {
			is, _ := w.truth().Node(ep.Node)
			wasSeenBack := n.daemon.reading.Set.Nodes[ep.Node].Status.State == model.NodeReady // if only for a moment
			hasReturned := is.Status.State == model.NodeReady || is.Applied > n.frozen.Revision || wasSeenBack
			return ep.Meta.Created <= n.frozen.Revision && n.frozen.Nodes[ep.Node].Status.State != model.NodeReady && hasReturned
		}
		for _, ep := range n.daemon.reading.Set.Endpoints { // also one that was hidden while its node was away
			hadIdleTask[ep.Service] = hadIdleTask[ep.Service] || wasAway(ep)
		}
		for _, ep := range n.frozen.Endpoints {
			wasStarting := ep.Desired <= model.DesireRunning && ep.State < model.TaskRunning
			hadIdleTask[ep.Service] = hadIdleTask[ep.Service] || wasStarting || wasAway(ep)
			c.heardToStop[ep.Task] = c.heardToStop[ep.Task] || ep.Desired > model.DesireRunning
		}
	}
	c.actual = w.newDataPath(func(n *node) model.AssignmentSet { return n.daemon.reading.Set })
	c.frozen = w.newDataPath(func(n *node) model.AssignmentSet {
		if slices.Contains(followers, n) {
			return w.withoutEndedTasks(n.frozen)
		}
		return n.daemon.reading.Set
	})
	for _, id := range sorted(truth.Services) {
		if v := truth.Services[id]; v.SpecUpdated <= frozenSince && !v.Removing && !hadIdleTask[id] {
			c.unchanged = append(c.unchanged, v)
		}
	}
	for _, n := range followers {
		c.checkFollower(n)
	}
}

// withoutEndedTasks returns a set in which ended tasks drain. A frozen node learns that from their rows.
func (w *World) withoutEndedTasks(set model.AssignmentSet) model.AssignmentSet {
	set.Endpoints = maps.Clone(set.Endpoints)
	for id, ep := range set.Endpoints {
		if ep.Node == "" {
			continue
		}
		if l := w.byID[ep.Node].loads[ep.Task]; l == nil || !l.there() {
			ep.Desired = model.DesireDraining
			set.Endpoints[id] = ep
		}
	}
	return set
}

func (c requestCheck) checkFollower(n *node) {
	for _, v := range c.unchanged {
		for _, overIPv6 := range []bool{false, true} { // the network may have got IPv6 since, which a frozen node lacks
			c.compare("port of "+v.Spec.Name+" on "+n.name, c.frozen.throughPort(n, v.ID, overIPv6), c.actual.throughPort(n, v.ID, overIPv6), 1)
		}
	}
	for _, id := range sorted(n.loads) {
		l := n.loads[id]
		if !l.there() {
			continue
		}
		c.checkHiddenTasksRefuse(l)
		if slices.ContainsFunc(c.unchanged, func(v model.Service) bool { return v.ID == l.task.Service }) {
			start := outcome{servers: []*workload{l}}
			c.compare(l.task.Name()+" on "+n.name, start, start, 0)
		}
	}
}

// compare checks a request that has passed some services, and all its continuations.
func (c requestCheck) compare(request string, frozen, actual outcome, passed int) {
	switch {
	case len(frozen.servers) == 0, slices.ContainsFunc(frozen.servers, c.isExempt):
	case actual.meetsCut && actual.newest > c.frozenSince: // the follower cannot see the links of a successor
	case len(actual.servers) == 0:
		c.w.fail("%s: no request is served, and frozen nodes would serve it by %s", request, describe(frozen))
	case actual.mayFail && !frozen.mayFail:
		c.w.fail("%s: only %s serve, and frozen nodes would serve all by %s", request, describe(actual), describe(frozen))
	case passed < longestChain:
		for _, v := range c.unchanged {
			c.compare(request+" -> "+v.Spec.Name, c.frozen.passOn(frozen, v), c.actual.passOn(actual, v), passed+1)
		}
	}
}

func describe(o outcome) string {
	var names []string
	for _, l := range o.servers {
		names = append(names, l.task.Name()+"@"+l.n.name)
	}
	return fmt.Sprint(names)
}

// isExempt reports whether the requests that pass a workload may fail.
func (c requestCheck) isExempt(l *workload) bool {
	return c.w.stoppedInSession[l.task.ID] || c.heardToStop[l.task.ID] || l.hasLostItsAddress
}

// noteStop records a task that the managers tell to stop while they take its node for connected.
func (w *World) noteStop(t model.Task) {
	if n := w.truth().Shared().Node(t.Node); t.Desired > model.DesireRunning && n != nil && n.Status.State == model.NodeReady {
		w.stoppedInSession[t.ID] = true
	}
}

// noteReuse marks the workloads whose address the managers give to a new endpoint.
func (w *World) noteReuse(ep model.Endpoint) {
	for _, n := range w.nodes {
		for id, l := range n.loads {
			if id != ep.Task && slices.ContainsFunc(ep.Addrs, func(p netip.Prefix) bool { return slices.Contains(l.addrs, p) }) {
				l.hasLostItsAddress = true
			}
		}
	}
}

// checkHiddenTasksRefuse checks that a forbidden client gets no packet to a protected task that the managers hide. That
// must also hold if the task's node is frozen, because the client's node cannot tell.
func (c requestCheck) checkHiddenTasksRefuse(client *workload) {
	set := c.actual.nodes[client.n].set
	for _, id := range sorted(set.Endpoints) {
		ep := set.Endpoints[id]
		spec := c.truth.Services[ep.Service].Spec
		_, listed := c.truth.Endpoints[id]
		isHidden := !listed && spec.HasPolicy() && ep.Node != client.n.id
		if !isHidden || policy.Of(spec).Names(model.ServiceSource(client.task.ServiceName)) {
			continue
		}
		to := ep.Addr(false)
		server := c.actual.receiver(client.n, to)
		source := client.sourceFor(server, to)
		if server != nil && source.IsValid() && (c.actual.admits(server, source) || c.frozen.admits(server, source)) {
			c.w.fail("%s on %s may get through to %s, which is hidden", client.task.Name(), client.n.name, ep.TaskName)
		}
	}
}
