package floatloop

import (
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
)

// stopTimeout bounds the delay of a task, because no other node may be fitter. The managers wait 10 s for a node.
const stopTimeout = 5 * time.Second

// Stops delays the end of tasks with a port in host mode on an address that the node holds, until that has moved.
type Stops struct {
	// until has the running tasks. The time is zero while they are not to stop.
	until map[model.TaskID]time.Time
}

// Delay returns the set in which those tasks are still to run, and their ports on the addresses.
func (s *Stops) Delay(now time.Time, set model.AssignmentSet, status []Status,
) (_ model.AssignmentSet, leaving map[ingress.PortKey]bool) {
	was := s.until
	s.until, leaving = map[model.TaskID]time.Time{}, map[ingress.PortKey]bool{}
	if len(status) == 0 || len(set.Nodes) == 1 {
		return set, nil
	}
	for id, t := range set.Tasks {
		until, ran := was[id]
		switch {
		case t.Standalone() || t.Status.State != model.TaskRunning || set.Services[t.Service].Removing:
		case t.Desired == model.DesireRunning:
			s.until[id] = time.Time{}
		case ran:
			if until.IsZero() {
				until = now.Add(stopTimeout)
			}
			if ports := heldPorts(t, status); len(ports) > 0 && now.Before(until) {
				s.until[id], set = until, stillRunning(set, t)
				maps.Copy(leaving, ports)
			}
		}
	}
	return set, leaving
}

func heldPorts(t model.Task, status []Status) map[ingress.PortKey]bool {
	ports := map[ingress.PortKey]bool{}
	for _, p := range t.Ports {
		holds := func(s Status) bool { return s.Held && slices.Contains(s.Address.Spec.IPs, p.HostIP) }
		if p.Mode == model.PublishHost && slices.ContainsFunc(status, holds) {
			ports[ingress.PortKey{Protocol: p.Protocol, Published: p.Published, HostIP: p.HostIP}] = true
		}
	}
	return ports
}

func stillRunning(set model.AssignmentSet, t model.Task) model.AssignmentSet {
	set.Tasks, set.Endpoints = maps.Clone(set.Tasks), maps.Clone(set.Endpoints)
	t.Desired = model.DesireRunning
	set.Tasks[t.ID] = t
	for id, ep := range set.Endpoints {
		if ep.Task == t.ID {
			ep.Desired = model.DesireRunning
			set.Endpoints[id] = ep
		}
	}
	return set
}
