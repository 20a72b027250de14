package simulation

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// follows returns the state that a node must have applied for a given state of the managers.
func (n *node) follows(s *state.State) (kernel, *records.Records) {
	set := dispatcher.Assignments(s, n.id)
	view := gossip.View{Nodes: map[model.NodeID]gossip.Liveness{}}
	for _, o := range n.w.nodes {
		if o.daemon != nil {
			view.Nodes[o.id] = gossip.Alive
		}
	}
	return computed(set, view)
}

// computed returns what follows from a set and a view.
func computed(set model.AssignmentSet, view gossip.View) (kernel, *records.Records) {
	want := desired.Compute(set, view, local)
	k := kernel{overlay: want.Overlay, mesh: want.Mesh, sandbox: map[model.TaskID]overlay.Sandbox{}, vips: map[model.TaskID]ingress.VIPs{}}
	for _, t := range want.Tasks {
		if t.Ready && !t.Status.State.Terminal() {
			k.sandbox[t.ID], k.vips[t.ID] = t.Sandbox, t.VIPs
		}
	}
	return k, records.Compute(set, view)
}

// differs describes the first difference between a node's applied state and a state of the managers. It returns "" if
// there is none.
func (n *node) differs(s *state.State) string {
	if n.daemon == nil || n.daemon.reading == nil {
		return "its daemon does not run"
	}
	want, names := n.follows(s)
	has, hasNames := n.kernel, n.daemon.names
	if !n.watched() {
		has, hasNames = computed(n.daemon.reading.Set, n.daemon.reading.View)
	}
	for _, part := range []struct {
		what      string
		got, want any
	}{
		{"FDB and neighbours", has.overlay, want.overlay},
		{"published ports", has.mesh, want.mesh},
		{"sandboxes", has.sandbox, want.sandbox},
		{"virtual addresses", has.vips, want.vips},
		{"names", hasNames.String(), names.String()},
	} {
		if !reflect.DeepEqual(part.got, part.want) {
			return part.what + " are " + difference(fmt.Sprintf("%+v", part.got), fmt.Sprintf("%+v", part.want))
		}
	}
	return ""
}

// difference returns the parts of two texts around their first difference.
func difference(got, want string) string {
	at := 0
	for at < len(got) && at < len(want) && got[at] == want[at] {
		at++
	}
	from := max(0, at-40)
	cut := func(s string) string { return s[min(from, len(s)):min(len(s), at+120)] }
	return fmt.Sprintf("…%s… instead of …%s…", cut(got), cut(want))
}

// follow advances the time until every node has applied the managers' state of a recent moment. Updates of services may
// go on meanwhile. It reports the nodes that have not done so after healWithin as failures.
func (w *World) follow() {
	left := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !n.on })
	for end := w.now + healWithin; w.now < end && len(left) > 0; {
		w.run(lookEvery)
		left = slices.DeleteFunc(left, (*node).agrees)
	}
	for _, n := range left {
		w.fail("for %v %s has not been as the managers say: %s", healWithin, n.name, n.differs(w.group.truth()))
	}
}

// agrees reports whether a node has received and applied a recent state of the managers.
func (n *node) agrees() bool {
	for i := len(n.w.group.log) - 1; i >= 0 && n.daemon != nil; i-- {
		agreed := n.w.group.log[i]
		if n.has(agreed.s) && n.differs(agreed.s) == "" {
			return true
		}
		if agreed.at < n.w.now-behind {
			return false
		}
	}
	return false
}

// has reports whether the node's daemon has the assignments of a state.
func (n *node) has(s *state.State) bool {
	_, changed := wire.DeltaOf(n.daemon.planned, dispatcher.Assignments(s, n.id))
	return !changed
}

// Behind returns the names of the nodes that have not received a recent state of the managers.
func (w *World) Behind() (out []string) {
	for _, n := range w.nodes {
		if !n.on {
			continue
		}
		knows := false
		for i := len(w.group.log) - 1; i >= 0 && n.daemon != nil && !knows; i-- {
			knows = n.has(w.group.log[i].s)
			if w.group.log[i].at < w.now-behind {
				break
			}
		}
		if !knows {
			out = append(out, n.name)
		}
	}
	return out
}

// Differing returns the nodes whose applied state differs from the managers' newest state, with the differences.
func (w *World) Differing() (out []string) {
	for _, n := range w.nodes {
		if n.on {
			if why := n.differs(w.group.truth()); why != "" {
				out = append(out, n.name+": "+why)
			}
		}
	}
	return out
}

// rest advances the time until the managers' state has not changed for a while. Every node must follow the changes
// until then.
func (w *World) rest() {
	for end := w.now + 30*time.Second; w.now-w.group.log[len(w.group.log)-1].at < time.Second; w.follow() {
		if w.now > end {
			w.fail("the managers do not come to rest")
			return
		}
	}
}
