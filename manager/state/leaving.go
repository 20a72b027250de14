package state

import (
	"slices"

	"github.com/swarmnet/swarmnet"
)

// mayLeave reports whether a task's node is a reason to start a successor beside it.
func (s Shared) mayLeave(t *swarmnet.Task, v *swarmnet.Service) bool {
	n := s.Node(t.Node)
	return n != nil && s.s.Level() >= swarmnet.DecisionLevel && (Empties(n) || s.CutOff(n, v))
}

// Empties reports whether the tasks of a node must stop.
func Empties(n *swarmnet.Node) bool {
	return n.Spec.Availability == swarmnet.AvailabilityDrain || n.Status.Stopping == swarmnet.StopsHost
}

// CutOff reports whether the data path that a service needs does not connect a ready node with most others.
func (s Shared) CutOff(n *swarmnet.Node, v *swarmnet.Service) bool {
	return n.Status.State == swarmnet.NodeReady && slices.ContainsFunc(n.Failures, func(f swarmnet.PartFailure) bool {
		return f.OfPaths() && Crosses(v, s.Encrypted(v), f.Part)
	})
}

// Encrypted reports whether one of a service's networks is.
func (s Shared) Encrypted(v *swarmnet.Service) bool {
	return slices.ContainsFunc(v.Spec.Networks, func(a swarmnet.NetworkAttachment) bool {
		n, _ := s.s.Network(a.Network)
		return n.Encrypted
	})
}

// Crosses reports whether the part of a PartFailure is the path of a service's packets between nodes.
func Crosses(v *swarmnet.Service, encrypted bool, part string) bool {
	if encrypted && part == swarmnet.PartTunnelPath {
		return true
	}
	overlay := len(v.IngressPorts()) > 0 || len(v.Spec.Networks) > 0 && !swarmnet.OnHost(v.Spec.Networks)
	return overlay && part == swarmnet.PartDataPath
}
