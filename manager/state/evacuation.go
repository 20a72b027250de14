package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// mayBeEvacuated reports whether a task's node is being emptied or is cut off. A successor may then be created while
// the task is still wanted.
func (s Shared) mayBeEvacuated(t *model.Task, v *model.Service) bool {
	n := s.Node(t.Node)
	return n != nil && s.s.Level() >= model.DecisionLevel && (Empties(n) || s.CutOff(n, v))
}

// Empties reports whether a node is being emptied of its tasks, because it is drained or its host is shutting down.
func Empties(n *model.Node) bool {
	return n.Spec.Availability == model.AvailabilityDrain || n.Status.Stopping == model.StopsHost
}

// CutOff reports whether a ready node cannot reach most other nodes over the data path that a service needs.
func (s Shared) CutOff(n *model.Node, v *model.Service) bool {
	return n.Status.State == model.NodeReady && slices.ContainsFunc(n.Failures, func(f model.PartFailure) bool {
		return f.OfPaths() && Crosses(v, s.Encrypted(v), f.Part)
	})
}

// Encrypted reports whether one of a service's networks is encrypted.
func (s Shared) Encrypted(v *model.Service) bool {
	return slices.ContainsFunc(v.Spec.Networks, func(a model.NetworkAttachment) bool {
		n, _ := s.s.Network(a.Network)
		return n.Encrypted
	})
}

// Crosses reports whether a service's packets between nodes use the path that part names. part is a PartFailure.Part,
// and encrypted tells whether the service has an encrypted network.
func Crosses(v *model.Service, encrypted bool, part string) bool {
	if encrypted && part == model.PartTunnelPath {
		return true
	}
	overlay := len(v.IngressPorts()) > 0 || len(v.Spec.Networks) > 0 && !model.OnHost(v.Spec.Networks)
	return overlay && part == model.PartDataPath
}
