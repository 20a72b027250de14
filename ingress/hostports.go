package ingress

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// A port in host mode has no other task to which a client could go. So it leads to its task until that exits, and the
// server decides when it stops accepting connections.

// hostTask is a task of this node with ports in host mode.
type hostTask struct {
	model.Task
	owner changes.Owner
	ports []model.PortSpec
	// backends accept new connections, and candidates may have old ones. Both still lack the target port.
	backends, candidates []Backend
}

// addHostPorts adds the ports in host mode of this node's tasks. Tasks that have been told to stop come last, because
// they only keep the ports that nobody else wants. It returns these tasks, ordered.
func (b *meshBuilder) addHostPorts() []model.TaskID {
	var stopping []hostTask
	for _, t := range b.set.Tasks {
		h, publishes := b.addHostTask(t)
		switch {
		case !publishes:
		case t.Desired > model.DesireDraining:
			stopping = append(stopping, h)
		default:
			for _, p := range h.ports {
				if port := b.claim(h.owner, p); port != nil {
					b.leadTo(port, h, p)
				}
			}
		}
	}
	if len(stopping) == 0 {
		return nil
	}
	slices.SortFunc(stopping, func(a, b hostTask) int { return cmp.Compare(a.ID, b.ID) })
	b.addStoppingPorts(stopping)
	return ordered.Map(stopping, func(h hostTask) model.TaskID { return h.ID })
}

// addHostTask adds a task to Mesh.Tasks if it publishes ports in host mode. It does so even if other owners have these
// ports, because the task may still have connections.
func (b *meshBuilder) addHostTask(t model.Task) (h hostTask, publishes bool) {
	waits := t.Desired == model.DesireReady && t.Spec.Container != nil // its predecessor may have the port
	if waits || t.Status.State.Terminal() {
		return h, false
	}
	h = hostTask{Task: t, owner: changes.OwnerOf(t.Service, t.ID)}
	h.ports = slices.DeleteFunc(slices.Clone(t.Ports), func(p model.PortSpec) bool {
		return p.Mode != model.PublishHost || p.Published == 0
	})
	if len(h.ports) == 0 {
		return h, false
	}
	ofOthers := func(ep model.PeerEndpoint) bool { return ep.Task != t.ID || ep.Node != b.set.Self }
	current := slices.DeleteFunc(slices.Clone(b.current[h.owner]), ofOthers)
	former := slices.DeleteFunc(slices.Clone(b.former[h.owner]), ofOthers)
	b.addTasks(current, former)
	h.candidates = b.backendsOf(everyFamily, current, former)
	serving := slices.DeleteFunc(current, func(ep model.PeerEndpoint) bool { return !b.servesHostPorts(t, ep) })
	h.backends = b.backendsOf(everyFamily, serving)
	return h, true
}

// servesHostPorts reports whether an endpoint gets the new connections of its task's ports in host mode.
func (b *meshBuilder) servesHostPorts(t model.Task, ep model.PeerEndpoint) bool {
	runs := ep.State == model.TaskRunning && ep.Desired != model.DesireReady
	switch {
	case t.Standalone(): // its health only matters to names and services
		return runs
	case ep.Desired <= model.DesireRunning:
		return len(gossip.Usable(b.set, b.view, []model.PeerEndpoint{ep})) > 0
	}
	// The gossip row of a draining task no longer tells whether it could serve, but its status does.
	hasExited := t.Status.Cause.Code == model.CauseLingering || t.Status.Unkillable()
	wasClosedAsUnhealthy := t.Status.Health == model.Unhealthy && !t.Status.Ailing()
	// A drain delay is the time in which an external load balancer finds the port closed.
	hasDrainDelay := b.set.Services[t.Service].Spec.DrainDelay > model.NoDrainDelay
	return runs && !hasExited && !wasClosedAsUnhealthy && !hasDrainDelay
}

// leadTo makes a task a backend of a port that its owner has.
func (b *meshBuilder) leadTo(port *Port, h hostTask, p model.PortSpec) {
	b.candidates[port] = appendAt(b.candidates[port], h.candidates, p)
	// A floating IP prefers the nodes on which its ports have backends, so it would stay with a task that ends.
	leavesFloatingIP := port.Floating && h.Desired > model.DesireRunning
	if !leavesFloatingIP {
		port.Backends = appendAt(port.Backends, h.backends, p)
	}
}

// addStoppingPorts adds the ports of tasks that have been told to stop, unless they conflict with a port that the mesh
// already has. The new owner of a port also gets its old connections.
func (b *meshBuilder) addStoppingPorts(tasks []hostTask) {
	byNumber := map[PortKey][]*Port{}
	for k, port := range b.ports {
		byNumber[k.number()] = append(byNumber[k.number()], port)
	}
	for _, h := range tasks {
		for _, p := range h.ports {
			k := keyOf(p)
			port := b.ports[k]
			if port == nil {
				if slices.ContainsFunc(byNumber[k.number()], k.overlaps) {
					continue
				}
				port = b.claim(h.owner, p)
				byNumber[k.number()] = append(byNumber[k.number()], port)
			}
			// The port may be its successor's, which starts only after this task's end.
			isStillOurs := port.owner() == h.owner && port.Mode == model.PublishHost && len(port.Backends) == 0
			if isStillOurs {
				b.leadTo(port, h, p)
			} else {
				b.candidates[port] = appendAt(b.candidates[port], h.candidates, p)
			}
		}
	}
}

// number returns a key without its address.
func (k PortKey) number() PortKey { return PortKey{Protocol: k.Protocol, Published: k.Published} }

// overlaps reports whether a port with the same number has one of k's addresses of the host.
func (k PortKey) overlaps(p *Port) bool {
	return k.SharesAddress(p.Key()) || p.Private.Contains(k.HostIP)
}
