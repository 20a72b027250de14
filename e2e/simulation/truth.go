package simulation

import (
	"fmt"
	"reflect"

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

// expected returns the state that a node must have applied for a given state of the managers.
func (n *node) expected(s *state.State) (kernel, *records.Records) {
	set := dispatcher.Assignments(s, n.id)
	view := gossip.View{Nodes: map[model.NodeID]gossip.Liveness{}, Endpoints: map[model.EndpointID]gossip.EndpointRow{}}
	for _, o := range filter(n.w.nodes, func(o *node) bool { return o.daemon != nil }) {
		view.Nodes[o.id] = gossip.Alive
		for _, r := range o.daemon.runners {
			for id, state := range r.rows {
				if state == gossip.EndpointUnhealthy { // the managers' state does not say so
					view.Endpoints[id] = gossip.EndpointRow{Network: r.nets[id], Owner: o.id, State: state}
				}
			}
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
	want, names := n.expected(s)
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

// has reports whether the node's daemon has the assignments of a state.
func (n *node) has(s *state.State) bool {
	sent := must(wire.AssignmentSetFromProto(wire.AssignmentSetToProto(dispatcher.Assignments(s, n.id))))
	_, changed := wire.DeltaOf(n.daemon.planned, sent)
	return !changed
}

// checkNodes checks that all nodes have received and applied the managers' state.
func (w *World) checkNodes() error {
	for _, n := range w.nodes {
		if why := n.differs(w.truth()); why != "" {
			return fmt.Errorf("%s is not as the managers say: %s", n.name, why)
		}
		if !n.has(w.truth()) {
			return fmt.Errorf("%s has other assignments than the managers", n.name)
		}
	}
	return nil
}
