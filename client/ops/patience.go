package ops

import (
	"cmp"
	"errors"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// leastPatience is the minimum time of failing tasks until a wait that is not live ends.
const leastPatience = 30 * time.Second

// patience decides, for a wait that is not live, which lines are shown and when it ends.
type patience struct {
	best int // maximum number of slots that were done so far
	// failed are the tasks whose failures were seen since then, and since is the time of the first.
	failed     map[model.TaskID]bool
	since      time.Time
	mostAtOnce int // of failed, in one status
	told       map[string]bool

	problem        string // see stalled
	problemSince   time.Time
	undecidedSince time.Time
}

func newPatience() patience {
	return patience{best: -1, failed: map[model.TaskID]bool{}, told: map[string]bool{}}
}

// step takes a status, and returns new lines, with each error only once.
func (p *patience) step(c convergence, now time.Time) (lines []string) {
	done := int(c.Status.Completed)
	if !c.Spec.Mode.IsJob() {
		done += int(c.Status.Updated)
	}
	if done > p.best || (c.Spec.Mode.IsJob() && !p.told[c.count()]) {
		p.told[c.count()] = true
		lines = append(lines, c.count())
	}
	if done > p.best {
		p.best, p.since, p.mostAtOnce = done, time.Time{}, 0
		clear(p.failed)
	}
	failed := c.failedTasks()
	p.mostAtOnce = max(p.mostAtOnce, len(failed))
	for _, id := range failed {
		p.failed[id] = true
		p.since = cmp.Or(p.since, now)
	}
	if why := cmp.Or(c.trouble(), c.pulling()); why != "" && !p.told[why] {
		p.told[why] = true
		lines = append(lines, c.String())
	}
	for _, problem := range c.Status.Problems { // the failure of another slot must not hide an obstacle
		isObstacle := problem.Failed && problem.Task != "" && !problem.TaskState.Terminal()
		if isObstacle && !p.told[problem.Reason] {
			p.told[problem.Reason] = true
			lines = append(lines, c.count()+": "+problem.Reason)
		}
	}
	if line := p.stalled(c, now); line != "" && !p.told[line] {
		p.told[line] = true
		lines = append(lines, line)
	}
	return lines
}

// exhausted reports whether tasks have been failing for too long without progress.
func (p *patience) exhausted(c convergence, now time.Time) bool {
	return c.ended() && now.Sub(p.since) >= max(leastPatience, c.Spec.Update.Monitor)
}

// keepsFailing reports whether a slot has had several failures without progress.
func (p *patience) keepsFailing() bool { return len(p.failed) >= p.mostAtOnce+maxEarlyEnds-1 }

// stallTime is the time after which a problem that lasts is reported.
const stallTime = 2 * time.Second

// stalled returns a line with the cause if the service has had the same problem for a while, but no task has failed.
func (p *patience) stalled(c convergence, now time.Time) string {
	line := ""
	if c.trouble() == "" && len(c.Status.Problems) > 0 {
		first := c.Status.Problems[0]
		if first.Why().Code == model.CausePulling { // the progress names it already
			return ""
		}
		line = c.String() + ": " + first.Reason
		if first.NodeName != "" {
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

// undecided returns an error if a slot has waited for a user's decision for stallTime, because waiting does not help.
func (p *patience) undecided(c convergence, now time.Time) error {
	for _, problem := range c.Status.Problems {
		if code := problem.Why().Code; code == model.CauseAwaitsUser || code == model.CauseSecondWriter {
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
