package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// convergence is the text for the progress of a service.
type convergence struct {
	model.Service
	Status model.ServiceStatus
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
	if c.Spec.Mode == model.External {
		return fmt.Sprintf("%d containers have joined", c.Status.Running)
	}
	if n := c.Status; c.Spec.Mode.IsJob() || n.Completed > 0 {
		return fmt.Sprintf("%d of %d tasks completed, %d running", n.Completed, n.Desired, n.Running)
	}
	if c.Update.State == model.UpdateRunning || c.Update.State == model.UpdateRollingBack {
		return fmt.Sprintf("%d of %d tasks updated, %d running", c.Status.Updated, c.Status.Desired, c.Status.Running)
	}
	return fmt.Sprintf("%d of %d tasks running", c.Status.Updated, c.Status.Desired)
}

// awaitsNodes reports whether all tasks run, and only nodes have not applied the service yet.
func (c convergence) awaitsNodes() bool {
	n := c.Status
	tasksDone := n.Running+n.Completed == n.Desired && n.Updated == n.Running && c.trouble() == ""
	return !n.Converged && !c.Spec.Mode.IsJob() && c.Allocated == c.SpecVersion && tasksDone && n.Answering < n.Nodes &&
		c.Update.State != model.UpdateRunning && c.Update.State != model.UpdateRollingBack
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

// obstacle returns the count with the problem that matters most.
func (c convergence) obstacle() string {
	if c.trouble() != "" || len(c.Status.Problems) == 0 {
		return c.String()
	}
	first := c.Status.Problems[0]
	line := c.count() + ": " + first.Reason
	if first.NodeName != "" {
		line += " (" + first.NodeName + ")"
	}
	return line
}

// pulling returns the progress of the first task that downloads its image.
func (c convergence) pulling() string {
	for _, p := range c.Status.Problems {
		if p.Why().Code == model.CausePulling {
			return p.NodeName + " is " + p.Reason
		}
	}
	return ""
}

// memberWaits returns the problems of the tasks that keep running because other members are out.
func (c convergence) memberWaits() []model.ServiceProblem {
	return slices.DeleteFunc(slices.Clone(c.Status.Problems), func(p model.ServiceProblem) bool {
		return p.Cause.Code != model.CauseAwaitsMember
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

func (m memberNotes) tell(w Waiting, p model.ServiceProblem, now time.Time) {
	member := p.Cause.Subject
	m.since[member] = cmp.Or(m.since[member], now)
	if !m.told[member] && now.Sub(m.since[member]) >= stallTime {
		m.told[member] = true
		w.Note(p.Reason)
	}
}

// ended reports whether a task is missing because it has ended or is unhealthy. A task that waits for a node may still
// run later.
func (c convergence) ended() bool { return len(c.failedTasks()) > 0 }

func (c convergence) failedTasks() (ids []model.TaskID) {
	for _, p := range c.Status.Problems {
		if p.Task != "" && (p.TaskState.Terminal() || p.Cause.Code == model.CauseUnhealthy) {
			ids = append(ids, p.Task)
		}
	}
	return ids
}

func (c convergence) reasons() (out []string) {
	for _, p := range c.Status.Problems {
		out = append(out, p.Reason)
	}
	return out
}

// updatedWithoutAbsent reports whether the rolling update of a change has ended, and only slots that wait for their
// nodes do not run.
func (c convergence) updatedWithoutAbsent(changed Change) bool {
	ended := c.Update.State == model.UpdateCompleted || c.Update.State == model.UpdateRolledBack
	other := func(p model.ServiceProblem) bool { return p.Why().Code != model.CauseAwaitsNode }
	onlyAbsent := len(c.Status.Problems) > 0 && !slices.ContainsFunc(c.Status.Problems, other)
	return ended && !changed.OnlySettings && c.Status.Running > 0 && onlyAbsent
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
