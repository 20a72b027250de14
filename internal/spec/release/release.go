// Package release decides whether a service has reached the release that a client asks for. Every wait uses Judge. The
// orchestrator's DESIGN.md has the rules.
package release

import (
	"reflect"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// An automatic rollback has a message with RollbackPrefix while it runs, and CauseUpdateFailed afterwards.
const (
	RollbackPrefix                    = "rolled back: "
	CauseUpdateFailed model.CauseCode = "update-failed" // the subject is the rest of that message
)

// Outcome is the state of a release.
type Outcome int

const (
	Waiting   Outcome = iota // the problems of the service's status say for what
	Done                     // all slots are done, and all connected nodes have applied them
	Failed                   // the managers have given the release up
	Overtaken                // another client has replaced the release
)

// Verdict is an outcome. Failed and Overtaken come with a sentence for users.
type Verdict struct {
	Outcome Outcome
	Reason  string
}

// Judge compares a service and its status with the service as a client has left or found it.
func Judge(asked, now model.Service, status model.ServiceStatus) Verdict {
	name, update := now.Spec.Name, now.Update
	holds := Holds(asked, now)
	pausedSince := isPaused(update) && !(isPaused(asked.Update) && SameRollout(asked, now))
	switch {
	case !holds && !RollsBack(update):
		return OvertakenVerdict(name)
	case pausedSince, Halted(now, status):
		return Verdict{Failed, "the update of " + name + " stopped: " + update.Message}
	case !holds && update.State == model.UpdateRolledBack:
		return Verdict{Failed, "the update of " + name + " was rolled back"}
	case holds && status.Converged:
		return Verdict{Outcome: Done}
	case JobFailure(status) != nil:
		return Verdict{Failed, "job " + name + " has failed"}
	}
	return Verdict{Outcome: Waiting}
}

// OvertakenVerdict is the verdict for a service whose change another client has replaced.
func OvertakenVerdict(name string) Verdict {
	return Verdict{Overtaken, "another client has changed service " + name + " meanwhile"}
}

// Holds reports whether a service still has the release that was asked for. A forced update only repeats a release.
func Holds(asked, now model.Service) bool {
	return asked.ID == now.ID && (SameRollout(asked, now) || repeats(asked.Spec, now.Spec))
}

// repeats reports whether a spec has the release of an earlier one.
func repeats(earlier, later model.ServiceSpec) bool {
	earlier.Task.ForceUpdate = max(earlier.Task.ForceUpdate, later.Task.ForceUpdate)
	return reflect.DeepEqual(earlier.Task, later.Task) && reflect.DeepEqual(earlier.Networks, later.Networks) &&
		slices.Equal(earlier.Ports, later.Ports)
}

// SameRollout reports whether no rollout has begun between two readings of a service.
func SameRollout(a, b model.Service) bool {
	return a.Update.Started.Equal(b.Update.Started) && a.Update.SpecVersion == b.Update.SpecVersion
}

func isPaused(u model.UpdateStatus) bool {
	return u.State == model.UpdatePaused || u.State == model.UpdateRollbackPaused
}

// RollsBack reports whether the last rollout is a rollback.
func RollsBack(u model.UpdateStatus) bool { return u.State >= model.UpdateRollingBack }

// Halted reports whether a rollout is paused, and some slots are not done.
func Halted(s model.Service, status model.ServiceStatus) bool {
	isPause := func(p model.ServiceProblem) bool { return p.Reason == s.Update.Message }
	return isPaused(s.Update) && slices.ContainsFunc(status.Problems, isPause)
}

// JobFailure returns the first problem of a job that has failed for good, or nil.
func JobFailure(status model.ServiceStatus) *model.ServiceProblem {
	for _, p := range status.Problems {
		if p.Why().Code == model.CauseJobFailed {
			return &p
		}
	}
	return nil
}

// Undone returns the reason why the managers have rolled back the last change of a service, or "".
func Undone(s model.Service) string {
	why, running := strings.CutPrefix(s.Update.Message, RollbackPrefix)
	switch {
	case s.Previous != nil: // a rollback leaves none, so a change has followed
		return ""
	case running:
		return why
	case s.Update.Cause.Code == CauseUpdateFailed:
		return s.Update.Cause.Subject
	}
	return ""
}
