package findings

import (
	"slices"

	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/model"
)

// A health check that needs a quorum fails on every member in a network outage, and some databases do not start again
// after all members were stopped. Nothing shows what a check tests, so the evidence is that it has stopped several.

// stoppedMembers returns a note if a service's health check has stopped several members, which still fail.
func stoppedMembers(s model.Service, stopped []string) []Finding {
	if len(stopped) < 2 || s.Spec.Task.ReportUnhealthy || !hasMembers(s.Spec) {
		return nil
	}
	return []Finding{ServiceObject(s).note("health", "its health check has stopped several members: "+few(stopped),
		"if the check needs a quorum, keep unhealthy members running with "+update(s, "--on-unhealthy", "report")+
			" (in a stack file, on-unhealthy: report under x-swarmnet)")}
}

// hasMembers reports whether the tasks of a service have their own data or identities.
func hasMembers(s model.ServiceSpec) bool {
	return !s.Mode.IsJob() && (orchestrator.HasIdentities(s) || s.Task.HasData())
}

// stoppedByCheck reports whether a health check has caused one of the last failures of a place. Later tasks may have
// exited by themselves, because they found no peer.
func stoppedByCheck(s model.Service, current *model.Task, earlier []*model.Task) bool {
	wasStopped := func(t *model.Task) bool {
		return t.Status.State.Terminal() && t.Status.Why().Code == model.CauseUnhealthy
	}
	return wasStopped(current) || slices.ContainsFunc(lastFailures(s, current, earlier), wasStopped)
}
