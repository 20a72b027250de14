package orchestrator

import (
	"slices"
	"strings"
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
	return waits && s.Spec.Replicas > 1 && !hasIdentities(s.Spec)
}

// hasIdentities reports whether the slots of a service can be told apart from outside.
func hasIdentities(s swarmnet.ServiceSpec) bool {
	namesSlot := func(text string) bool { return strings.Contains(text, ".Task.Slot") }
	return s.KeepAddresses || namesSlot(s.Task.Hostname) || slices.ContainsFunc(s.Task.Env, namesSlot)
}

// heldUpdate returns the end of the message of a waiting slot, if it holds up a rolling update.
func heldUpdate(s *swarmnet.Service, why swarmnet.Cause) string {
	holds := why.Code == swarmnet.CauseAwaitsNode && s.Spec.Replicas > 1 && hasIdentities(s.Spec)
	if !holds || s.Update.State != swarmnet.UpdateRunning || s.Spec.Update.Parallelism != 1 {
		return ""
	}
	return "; meanwhile the update stops no other member, unless you raise --update-parallelism"
}
