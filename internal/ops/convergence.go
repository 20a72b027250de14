package ops

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
)

// convergence is the text for the progress of a service.
type convergence struct {
	swarmnet.Service
	Status swarmnet.ServiceStatus
}

func (c convergence) String() string {
	s := c.count()
	switch {
	case c.trouble() != "":
		s += ": " + c.trouble()
	case c.pulling() != "":
		s += ": " + c.pulling()
	case (c.awaitsNodes() || c.Status.Converged) && c.Status.Running > 0:
		s += fmt.Sprintf(", answering on %d of %d nodes", c.Status.Answering, c.Status.Nodes)
	}
	return s
}

func (c convergence) count() string {
	if c.Spec.Mode == swarmnet.External {
		return fmt.Sprintf("%d containers have joined", c.Status.Running)
	}
	if n := c.Status; c.Spec.Mode.IsJob() {
		return fmt.Sprintf("%d of %d tasks completed, %d running", n.Completed, n.Desired, n.Running)
	}
	if c.Update.State == swarmnet.UpdateRunning || c.Update.State == swarmnet.UpdateRollingBack {
		return fmt.Sprintf("%d of %d tasks updated, %d running", c.Status.Updated, c.Status.Desired, c.Status.Running)
	}
	return fmt.Sprintf("%d of %d tasks running", c.Status.Updated, c.Status.Desired)
}

// awaitsNodes reports whether all tasks run, and only nodes have not applied the service yet.
func (c convergence) awaitsNodes() bool {
	n := c.Status
	return !n.Converged && c.Allocated == c.SpecVersion && n.Running == n.Desired && n.Updated == n.Desired &&
		n.Answering < n.Nodes &&
		c.Update.State != swarmnet.UpdateRunning && c.Update.State != swarmnet.UpdateRollingBack
}

// trouble returns the first error of a task.
func (c convergence) trouble() string {
	for _, p := range c.Status.Problems {
		if p.Task != "" && p.Failed {
			return p.Reason
		}
	}
	return ""
}

// pulling returns the progress of the first task that downloads its image.
func (c convergence) pulling() string {
	for _, p := range c.Status.Problems {
		if p.Why().Code == swarmnet.CausePulling {
			return p.NodeName + " is " + p.Reason
		}
	}
	return ""
}

// memberWaits returns the problems of the tasks that keep running because other members are out.
func (c convergence) memberWaits() []swarmnet.ServiceProblem {
	return slices.DeleteFunc(slices.Clone(c.Status.Problems), func(p swarmnet.ServiceProblem) bool {
		return p.Cause.Code != swarmnet.CauseAwaitsMember
	})
}

// memberNotes tells the user once for each member that a command waits for it. Waits below stallTime get no note.
type memberNotes struct {
	since map[string]time.Time
	told  map[string]bool
}

func newMemberNotes() memberNotes {
	return memberNotes{since: map[string]time.Time{}, told: map[string]bool{}}
}

func (m memberNotes) tell(w Waiting, p swarmnet.ServiceProblem, now time.Time) {
	member := p.Cause.Subject
	m.since[member] = cmp.Or(m.since[member], now)
	if !m.told[member] && now.Sub(m.since[member]) >= stallTime {
		m.told[member] = true
		w.Note(p.Reason)
	}
}

// ended reports whether a task is missing because it has ended or is unhealthy. A task that waits for a node may still
// run later.
func (c convergence) ended() bool {
	return slices.ContainsFunc(c.Status.Problems, func(p swarmnet.ServiceProblem) bool {
		return p.Task != "" && (p.TaskState.Terminal() || p.Cause.Code == swarmnet.CauseUnhealthy)
	})
}

// failedForGood reports whether a task has failed that neither a restart nor an update will replace.
func (c convergence) failedForGood() bool {
	return c.Spec.Task.Restart.Condition == swarmnet.RestartNone && c.Update.State == swarmnet.UpdateNone &&
		slices.ContainsFunc(c.Status.Problems, func(p swarmnet.ServiceProblem) bool {
			return p.TaskState == swarmnet.TaskFailed || p.TaskState == swarmnet.TaskRejected
		})
}

// updatedWithoutAbsent reports whether the rolling update of a change has ended, and only slots that wait for their
// nodes do not run.
func (c convergence) updatedWithoutAbsent(changed Change) bool {
	ended := c.Update.State == swarmnet.UpdateCompleted || c.Update.State == swarmnet.UpdateRolledBack
	other := func(p swarmnet.ServiceProblem) bool { return p.Why().Code != swarmnet.CauseAwaitsNode }
	onlyAbsent := len(c.Status.Problems) > 0 && !slices.ContainsFunc(c.Status.Problems, other)
	return ended && c.Update.SpecVersion == changed.GetSpecVersion() && c.Status.Running > 0 && onlyAbsent
}

// nodeProblems returns the problems of nodes, each with the names of all its nodes.
func (c convergence) nodeProblems(failed bool) (out []string) {
	nodes := map[string][]string{}
	for _, p := range c.Status.Problems {
		if p.Task == "" && p.Node != "" && p.Failed == failed {
			nodes[p.Reason] = append(nodes[p.Reason], p.NodeName)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(nodes)) {
		out = append(out, fmt.Sprintf("on %s %s", strings.Join(nodes[reason], ", "), reason))
	}
	return out
}

// leastPatience is the minimum time of failing tasks until a wait that is not live ends.
const leastPatience = 30 * time.Second

// patience decides, for a wait that is not live, which lines are shown and when it ends.
type patience struct {
	best  int // maximum number of running tasks so far
	since time.Time
	told  map[string]bool

	problem        string // see stalled
	problemSince   time.Time
	undecidedSince time.Time
}

// step returns new lines, with each error only once. enough is true if tasks have been failing for too long without
// an increase of the running ones.
func (p *patience) step(c convergence, now time.Time) (lines []string, enough bool) {
	if n := int(c.Status.Updated); n > p.best {
		p.best, p.since = n, now
		lines = append(lines, c.count())
	}
	if why := cmp.Or(c.trouble(), c.pulling()); why != "" && !p.told[why] {
		p.told[why] = true
		lines = append(lines, c.String())
	}
	if line := p.stalled(c, now); line != "" && !p.told[line] {
		p.told[line] = true
		lines = append(lines, line)
	}
	return lines, c.ended() && now.Sub(p.since) >= max(leastPatience, c.Spec.Update.Monitor)
}

// stallTime is the time after which a problem that lasts is reported.
const stallTime = 2 * time.Second

// stalled returns a line with the cause if the service has had the same problem for a while, but no task has failed.
func (p *patience) stalled(c convergence, now time.Time) string {
	line := ""
	if c.trouble() == "" && len(c.Status.Problems) > 0 {
		first := c.Status.Problems[0]
		if first.Why().Code == swarmnet.CausePulling { // the progress names it already
			return ""
		}
		if line = c.String() + ": " + first.Reason; first.NodeName != "" {
			line += " (" + first.NodeName + ")"
		}
	}
	if line != p.problem {
		p.problem, p.problemSince = line, now
	}
	if now.Sub(p.problemSince) < stallTime {
		return ""
	}
	return line
}

// stopped returns an error if the update to a version of the spec was paused, or rolled back since.
func stopped(s swarmnet.Service, version uint64) error {
	switch s.Update.State {
	case swarmnet.UpdatePaused, swarmnet.UpdateRollbackPaused:
		return fmt.Errorf("the update of %s stopped: %s", s.Spec.Name, s.Update.Message)
	case swarmnet.UpdateRolledBack:
		if s.SpecVersion > version { // otherwise this is the requested rollback, or an earlier one
			return fmt.Errorf("the update of %s was rolled back: %s", s.Spec.Name, s.Update.Message)
		}
	}
	return nil
}

// undecided returns an error if a slot has waited for a user's decision for stallTime, because waiting does not help.
func (p *patience) undecided(c convergence, now time.Time) error {
	for _, problem := range c.Status.Problems {
		if code := problem.Why().Code; code == swarmnet.CauseAwaitsUser || code == swarmnet.CauseSecondWriter {
			p.undecidedSince = cmp.Or(p.undecidedSince, now)
			if now.Sub(p.undecidedSince) < stallTime {
				return nil
			}
			return errors.New(problem.Reason)
		}
	}
	p.undecidedSince = time.Time{}
	return nil
}
