package state

import (
	"github.com/swarmnet/swarmnet"
)

// KeepsVersions reports whether the slots of a service may be on different versions, and each keeps its own.
func (s Shared) KeepsVersions(v *swarmnet.Service) bool {
	return v != nil && s.s.Level() >= swarmnet.ReplacementLevel && !v.Update.Settled() && !v.Spec.Mode.IsJob()
}

// MayRun reports whether a task has not ended, or may get a successor with its version. Its image and its secrets must
// then stay.
func (s Shared) MayRun(t *swarmnet.Task) bool {
	return !t.Status.State.Terminal() || s.KeepsVersions(s.Service(t.Service))
}

// earlierVersion returns a task in the slot of t from which t can take an outdated spec, or nil.
func (s Shared) earlierVersion(t *swarmnet.Task, v *swarmnet.Service) *swarmnet.Task {
	if !s.KeepsVersions(v) {
		return nil
	}
	for o := range s.TasksBeside(t) {
		if o.SpecVersion == t.SpecVersion {
			return o
		}
	}
	return nil
}
