package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// movingPort passes from service to service in RunWithHandovers.
var movingPort = model.PortSpec{Published: 8080, Target: 80}

// RunWithHandovers hands a port over again and again, while the actions of Run go on. No node may close the port, or lose
// the way to a running task that it has led clients to.
func RunWithHandovers(seed uint64) (failures, trace []string) {
	w := New(seed, 4).withTables()
	w.loss = 0.2 * w.rnd.Float64()
	h := &handovers{schedule: &schedule{World: w}, connections: map[*node]map[model.EndpointID]netip.Addr{}}
	w.run(4 * time.Second)
	h.user(h.network("blue"), h.network("green"))
	w.run(time.Second)
	h.user(h.colour("blue", movingPort), h.colour("green"))
	w.run(8 * time.Second)
	w.every(lookEvery, h.check)
	h.after(0, h.act)
	h.cuts()
	h.ended = true
	w.follow()
	w.run(healWithin)
	w.rest()
	w.awaitLateStarts()
	w.run(20 * time.Second)
	w.quiet()
	for v := range w.group.truth().Shared().Services() {
		if w.group.truth().Shared().HasUnusedRetiredPorts(v) {
			w.fail("when all is quiet: %s keeps its retired ports", v.Spec.Name)
		}
	}
	return w.failures, w.trace
}

type handovers struct {
	*schedule
	ended bool
	// connections has the endpoints to which each node has led the port's clients since its boot.
	connections map[*node]map[model.EndpointID]netip.Addr
	// ownerWasRemoved is set once a user has removed the service with the port, which rightly closes it.
	ownerWasRemoved bool
}

// colour returns the creation of a service on the network with its name.
func (h *handovers) colour(name string, ports ...model.PortSpec) state.Command {
	n, _ := h.group.truth().NetworkByName(name)
	return h.createService(model.ServiceSpec{
		Name: name, Replicas: 2, Task: model.TaskSpec{Command: []string{"x"}}, Ports: ports,
		Networks: []model.NetworkAttachment{{Network: n.ID}},
		Update:   model.UpdateConfig{Parallelism: 1, Monitor: time.Second, FailureAction: model.FailureContinue},
	})
}

// act gives the port to a random service, or rolls one back. The state refuses some of these commands.
func (h *handovers) act() {
	if h.ended {
		return
	}
	if all := slices.Collect(h.group.truth().Services()); len(all) > 0 {
		id := all[h.rnd.IntN(len(all))].ID
		if h.rnd.IntN(4) == 0 {
			h.user(state.RollbackService{ID: id})
		} else {
			h.user(state.TakePorts{ID: id, Ports: []model.PortSpec{movingPort}})
		}
	}
	h.after(h.between(0, 3*time.Second), h.act)
}

func (h *handovers) check() {
	truth := h.group.truth()
	_, hasOwner := truth.PortHolder(movingPort.Protocol, movingPort.Published)
	h.ownerWasRemoved = h.ownerWasRemoved || !hasOwner
	for _, n := range h.nodes {
		if !n.on || h.connections[n] == nil {
			h.connections[n] = map[model.EndpointID]netip.Addr{}
		}
		if n.on && n.daemon != nil && n.daemon.have && n.kernel.revision != 0 {
			h.checkNode(n, truth)
		}
	}
}

func (h *handovers) checkNode(n *node, truth *state.State) {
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
	if !open && !h.ownerWasRemoved {
		h.fail("%s has closed the port", n.name)
	}
	for _, id := range sorted(h.connections[n]) {
		ep, _ := truth.Endpoint(id)
		t, _ := truth.Task(ep.Task)
		addr := h.connections[n][id]
		isKept := slices.ContainsFunc(kept, func(b ingress.Backend) bool { return b.Addr == addr })
		if t.Status.State == model.TaskRunning && !isKept {
			h.fail("%s has dropped the connections to %s", n.name, t.Name())
		}
	}
}
