package state

import (
	"github.com/swarmnet/swarmnet/model"
)

// KeepsVersions reports whether a service is in an unfinished rollout in which each slot keeps its spec version until
// the rollout reaches it.
func (s Shared) KeepsVersions(v *model.Service) bool {
	return v != nil && s.s.Level() >= model.ReplacementLevel && !v.Update.Settled() && !v.Spec.Mode.IsJob()
}

// MayRun reports whether a task has not ended, or may get a successor with its version. Its image and its secrets must
// then stay.
func (s Shared) MayRun(t *model.Task) bool {
	return !t.Status.State.Terminal() || s.KeepsVersions(s.Service(t.Service))
}

// taskWithSameVersion returns a task in the slot of t from which t can take an outdated spec, or nil.
func (s Shared) taskWithSameVersion(t *model.Task, v *model.Service) *model.Task {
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
