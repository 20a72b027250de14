package simulation

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// movingPort passes from service to service.
var movingPort = model.PortSpec{Published: 8080, Target: 80}

// portChecks checks that no node closes movingPort, or loses the way to a running task that it has led clients to.
type portChecks struct {
	w *World
	// connections has the endpoints to which each node has led the port's clients since its boot.
	connections map[*node]map[model.EndpointID]netip.Addr
	// ownedSince is the revision from which the port has always had an owner, or 0.
	ownedSince uint64
}

func newPortChecks(w *World) portChecks {
	return portChecks{w: w, connections: map[*node]map[model.EndpointID]netip.Addr{}}
}

// follow takes each state of the managers.
func (h *portChecks) follow(s *state.State) {
	if _, hasOwner := s.PortHolder(movingPort.Protocol, movingPort.Published); !hasOwner {
		*h = newPortChecks(h.w)
	} else if h.ownedSince == 0 {
		h.ownedSince = s.Revision()
	}
}

// check judges a kernel that has just been changed.
func (h *portChecks) check(n *node) {
	truth, set := h.w.truth(), n.kernel.set
	if !n.watched() || h.ownedSince == 0 || set.Revision < h.ownedSince || set.Cluster.Epoch != epochOf(truth) {
		return
	}
	if h.connections[n] == nil {
		h.connections[n] = map[model.EndpointID]netip.Addr{}
	}
	var open bool
	var kept []ingress.Backend
	for _, p := range slices.Concat(n.kernel.mesh.Ports, n.kernel.mesh.Retired) {
		if p.Published == movingPort.Published {
			kept = slices.Concat(kept, p.Backends, p.Draining, p.Lost)
		}
	}
	for _, p := range n.kernel.mesh.Ports {
		if p.Published != movingPort.Published {
			continue
		}
		open = true
		for id, ep := range n.kernel.set.Endpoints {
			if slices.ContainsFunc(p.Backends, func(b ingress.Backend) bool { return b.Addr == ep.Addr(false) }) {
				h.connections[n][id] = ep.Addr(false)
			}
		}
	}
	if !open {
		h.w.fail("%s has closed the port", n.name)
	}
	for _, id := range sorted(h.connections[n]) {
		ep, _ := truth.Endpoint(id)
		t, _ := truth.Task(ep.Task)
		addr := h.connections[n][id]
		isKept := slices.ContainsFunc(kept, func(b ingress.Backend) bool { return b.Addr == addr })
		v, _ := truth.Service(t.Service)
		on, _ := truth.Node(t.Node) // a follower's set does not say that
		mayHaveJustReturned := set.TablesRevision != 0 && on.Meta.Updated > set.TablesRevision
		mayBeDown := set.Nodes[t.Node].Status.State == model.NodeDown || on.Status.State == model.NodeDown || mayHaveJustReturned
		mayBeHidden := v.Spec.HasPolicy() && mayBeDown
		if t.Status.State == model.TaskRunning && !isKept && !mayBeHidden {
			h.w.fail("%s has dropped the connections to %s", n.name, t.Name())
		}
	}
}
