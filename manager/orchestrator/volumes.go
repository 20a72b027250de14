package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/internal/agenda"
)

const (
	// A stack counts as complete if it has got no new service for companionPause. A service waits for that no longer
	// than companionLimit.
	companionPause = 2 * time.Second
	companionLimit = 30 * time.Second

	labelStack = "com.docker.stack.namespace"
)

// awaitsCompanions reports whether a new service must not choose the node of its volumes yet. Docker's client sends a
// stack service by service, and a later one may share them.
func (s *service) awaitsCompanions() bool {
	if !s.AwaitsCompanions || s.reached(s.Meta.CreatedAt.Add(companionLimit)) {
		return false
	}
	s.wait.On(agenda.Services)
	for o := range s.view.Services() {
		sameStack := o.Spec.Labels[labelStack] == s.Spec.Labels[labelStack]
		if sameStack && !s.reached(o.Meta.CreatedAt.Add(companionPause)) {
			return true
		}
	}
	return false
}

// skippedByUpdate reports whether a rolling update goes on without a slot that waits for its node. Slots with
// identities are taken for members of a quorum, which must not lose a second one.
func skippedByUpdate(s *swarmnet.Service, t *swarmnet.Task) bool {
	waits := t.Status.State == swarmnet.TaskPending && t.Status.Why().Code == swarmnet.CauseAwaitsNode
	return waits && s.Spec.Replicas > 1 && !HasIdentities(s.Spec)
}
