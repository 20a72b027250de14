package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// A stack counts as complete if it has got no new service for stackQuietTime. A service waits for that no longer
	// than stackWaitLimit.
	stackQuietTime = 2 * time.Second
	stackWaitLimit = 30 * time.Second

	labelStack = "com.docker.stack.namespace"
)

// awaitsRestOfStack reports whether a new service must not choose the node of its volumes yet. Docker's client sends a
// stack service by service, and a later one may share them.
func (s *servicePlanner) awaitsRestOfStack() bool {
	// The API sets AwaitsCompanions if a service has new volumes, and its client may send more services.
	if !s.AwaitsCompanions || s.hasElapsed(s.Meta.CreatedAt, stackWaitLimit) {
		return false
	}
	s.planAgainOn(agenda.Services)
	for o := range s.view.Services() {
		sameStack := o.Spec.Labels[labelStack] == s.Spec.Labels[labelStack]
		if sameStack && !s.hasElapsed(o.Meta.CreatedAt, stackQuietTime) {
			return true
		}
	}
	return false
}

// isSkippedByUpdate reports whether a rolling update goes on without a slot that waits for the node with its data. The
// service must have other replicas. They must not be members of a quorum (members.go), which would lose a second one.
func isSkippedByUpdate(s *model.Service, t *model.Task) bool {
	waits := t.Status.State == model.TaskPending && t.Status.Why().Code == model.CauseAwaitsNode
	return waits && s.Spec.Replicas > 1 && !HasIdentities(s.Spec)
}
