package trace

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/internal/util/spelling"
	"github.com/swarmnet/swarmnet/model"
)

// start finds the sandbox at the beginning of the path.
func (t *tracer) start() bool {
	task, n := t.find(t.in.From)
	switch {
	case n > 1:
		return t.fail("from", t.in.From,
			fmt.Sprintf("ambiguous: %d tasks and containers on this node match; give more of the name or id", n))
	case n == 0:
		return t.fail("from", t.in.From, t.notHere(t.in.From))
	}
	t.from = task
	t.stack = cmp.Or(task.Owner, task.ID)
	if owner, ok := t.in.Shared[task.ID]; ok {
		t.stack = owner
	}
	what := t.describe(task)
	if owner := t.set.Tasks[t.stack]; t.stack != task.ID && !owner.Standalone() {
		what += " in the network of " + short(owner.Name())
	}
	switch st := task.Status; {
	case st.State.Terminal():
		why := fmt.Sprintf("it does not run: it is %s", st.State)
		if st.Err != "" {
			why += " (" + st.Err + ")"
		}
		if task.Standalone() {
			why += "; `swarmnet start " + task.Name() + "` starts it"
		}
		return t.fail("from", what, why)
	case st.State < model.TaskPreparing:
		return t.fail("from", what, "it has no network stack yet: it is "+st.State.String())
	}
	if t.in.Host[t.stack] {
		return t.note("from", what+" on the host's network stack",
			"it is on no swarmnet network, so it cannot resolve service or container names")
	}
	eps := t.endpointsOf(t.stack)
	if len(eps) == 0 {
		return t.note("from", what, "it is on no network")
	}
	var on []string
	for _, ep := range eps {
		if n := t.set.Networks[ep.Network]; !n.Spec.Ingress {
			t.networks = append(t.networks, ep.Network)
		}
		on = append(on, addrsOf(ep)+" on network "+t.network(ep.Network))
	}
	return t.ok("from", what+": "+strings.Join(on, ", "))
}

func (t *tracer) describe(task model.Task) string {
	if task.Standalone() {
		return "container " + task.Name()
	}
	return "task " + short(task.Name())
}

// short removes the id from a task's name, SERVICE.SLOT.ID.
func short(name string) string {
	if i := strings.LastIndexByte(name, '.'); i > 0 && model.ValidID(name[i+1:]) {
		return name[:i]
	}
	return name
}

// find returns the first task of this node that ref means, and their number. It prefers those that have not ended.
func (t *tracer) find(ref string) (model.Task, int) {
	all := ordered.Map(sorted(t.set.Tasks), func(id model.TaskID) model.Task { return t.set.Tasks[id] })
	found := refs.Workloads(ref, all, func(task model.Task) refs.Workload {
		return refs.Workload{ID: task.ID, Name: task.Name(), NamedInPart: !task.Standalone()}
	})
	hasEnded := func(task model.Task) bool { return task.Status.State.Terminal() }
	if live := slices.DeleteFunc(slices.Clone(found), hasEnded); len(live) > 0 {
		found = live
	}
	if len(found) == 0 {
		return model.Task{}, 0
	}
	return found[0], len(found)
}

func (t *tracer) notHere(ref string) string {
	for _, id := range sorted(t.set.Endpoints) {
		ep := t.set.Endpoints[id]
		if ep.Node != t.set.Self && (ep.TaskName == ref || short(ep.TaskName) == ref || string(ep.Task) == ref) {
			return "it runs on node " + t.node(ep.Node) + ": run the trace there, or on a manager"
		}
	}
	var names []string
	for _, task := range t.set.Tasks {
		names = append(names, task.ShortName())
	}
	return "no task or container of this node has that name or id" +
		cmp.Or(spelling.Hint(ref, names), ": `swarmnet ps` lists them")
}

// endpointsOf returns the endpoints of a sandbox on this node, in the order of its networks.
func (t *tracer) endpointsOf(id model.TaskID) []model.PeerEndpoint {
	var out []model.PeerEndpoint
	for _, ep := range t.set.Endpoints {
		if ep.Task == id && ep.Node == t.set.Self {
			out = append(out, ep)
		}
	}
	order := t.set.Tasks[id].Networks
	place := func(ep model.PeerEndpoint) int {
		if i := slices.IndexFunc(order, func(a model.NetworkAttachment) bool { return a.Network == ep.Network }); i >= 0 {
			return i
		}
		return len(order)
	}
	slices.SortFunc(out, func(a, b model.PeerEndpoint) int {
		return cmp.Or(cmp.Compare(place(a), place(b)), cmp.Compare(a.ID, b.ID))
	})
	return out
}

func addrsOf(ep model.PeerEndpoint) string {
	out := make([]string, len(ep.Addrs))
	for i, p := range ep.Addrs {
		out[i] = p.Addr().String()
	}
	return strings.Join(out, ", ")
}

func (t *tracer) network(id model.NetworkID) string {
	if n, ok := t.set.Networks[id]; ok {
		return n.Spec.Name
	}
	return model.ShortID(id)
}

func (t *tracer) node(id model.NodeID) string {
	if n, ok := t.set.Nodes[id]; ok {
		return n.Name()
	}
	return model.ShortID(id)
}

func sorted[K ~string, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
