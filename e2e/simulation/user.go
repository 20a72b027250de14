package simulation

import (
	"slices"
	"strconv"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// user proposes commands if there is a leader.
func (s *schedule) user(cmds ...state.Command) {
	cmds = slices.DeleteFunc(cmds, func(c state.Command) bool { return c == nil })
	if s.group.leader == nil || len(cmds) == 0 {
		return
	}
	for _, c := range cmds {
		s.note("%T", c)
	}
	s.group.propose(s.group.leader, cmds, func([]state.Result, bool) {})
}

func (s *schedule) id(kind string) string {
	s.changes++
	return model.DeriveID(kind, strconv.Itoa(s.changes))
}

func (s *schedule) network(name string) state.Command {
	return state.CreateNetwork{Network: model.Network{ID: model.NetworkID(s.id("network")), Spec: model.NetworkSpec{Name: name, Driver: model.DriverOverlay}}}
}

func (s *schedule) create(name string) state.Command {
	spec := model.ServiceSpec{Name: name, Replicas: uint32(1 + s.rnd.IntN(4)), Task: model.TaskSpec{Command: []string{"x"}}}
	if s.rnd.IntN(5) == 0 {
		spec.Mode, spec.Replicas = model.Global, 0
	}
	for n := range s.group.truth().Networks() {
		if !n.Spec.Ingress && (len(spec.Networks) == 0 || s.rnd.IntN(3) == 0) {
			spec.Networks = append(spec.Networks, model.NetworkAttachment{Network: n.ID, Aliases: []string{"any"}})
		}
	}
	if s.rnd.IntN(3) == 0 {
		spec.EndpointMode = model.EndpointDNSRR
	} else {
		spec.Ports = []model.PortSpec{{Target: 80}}
	}
	spec.Update = model.UpdateConfig{Parallelism: uint32(s.rnd.IntN(3)), Order: model.UpdateOrder(s.rnd.IntN(2)), Monitor: time.Second, FailureAction: model.FailureContinue}
	return s.createService(spec)
}

func (s *schedule) createService(spec model.ServiceSpec) state.Command {
	return state.CreateService{Service: model.Service{ID: model.ServiceID(s.id("service")), Spec: spec}}
}

// change creates, changes or removes a service.
func (s *schedule) change() state.Command {
	var all []model.Service
	for v := range s.group.truth().Services() {
		if !v.Removing {
			all = append(all, v)
		}
	}
	if len(all) == 0 || s.rnd.IntN(6) == 0 {
		return s.create("t" + strconv.Itoa(s.changes))
	}
	v := all[s.rnd.IntN(len(all))]
	spec := v.Spec
	switch p := s.rnd.IntN(8); {
	case p == 0 && len(all) > 1:
		return state.RemoveService{ID: v.ID}
	case p < 4:
		spec.Task.ForceUpdate++
	case spec.Mode.HasSlots():
		spec.Replicas = uint32(s.rnd.IntN(6))
	}
	return state.UpdateService{ID: v.ID, Spec: spec}
}

// availability drains a node or makes it active again.
func (s *schedule) availability(n *node) state.Command {
	is, ok := s.group.truth().Node(n.id)
	if !ok {
		return nil
	}
	spec := is.Spec
	spec.Availability = model.AvailabilityDrain
	if is.Spec.Availability != model.AvailabilityActive || s.rnd.IntN(2) == 0 {
		spec.Availability = model.AvailabilityActive
	}
	return state.UpdateNode{ID: n.id, Spec: spec}
}
