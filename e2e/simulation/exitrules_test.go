package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The rules:
//
//  1. Status 0 means that all slots were done at one moment during the command.
//  2. A deploy submits no service before the job that it needs has succeeded in that deploy's release.
//  3. An undisturbed command for a good release gives 0, whatever happened before it.
//  4. A command that fails because another client has replaced its release says so.
//  5. A command ends, or names an obstacle that exists.
//  6. After a removal or a drain gives 0, none of its tasks runs.
//  7. A command whose login the registry refuses fails, and says so.

// A command hangs after hangsAfter without a new workload that works, and at the latest after longestCommand.
const hangsAfter, longestCommand = 4 * time.Minute, 15 * time.Minute

func (c *command) wrong(verdict string) {
	c.s.fail("%s: %s, which printed:\n  %s", verdict, c, strings.Join(c.output, "\n  "))
}

// submitted checks rule 2.
func (c *command) submitted(v *pb.Service) {
	c.stored[v.GetId()] = true
	id := model.ServiceID(v.GetId())
	c.s.submissions[id] = append(c.s.submissions[id], v.GetSpecVersion())
	r := c.s.roleOf(v.GetSpec().GetName())
	c.s.note("#%d stores %s v%d", c.number, r.key, v.GetSpecVersion())
	for _, g := range c.goals {
		if g.role == r.needs && !c.wereDone(g) {
			c.wrong("submitted before its migration")
		}
	}
}

func (c *command) judge(err error) {
	switch {
	case c.loginRefused && !c.cancelled:
		c.s.note("#%d ends with %v", c.number, err)
		if err == nil || !strings.Contains(err.Error(), loginRefusal) {
			c.wrong("hides a refused login")
		}
	case err == nil:
		c.s.note("#%d gives 0", c.number)
		if !c.hasSucceeded() {
			c.wrong("false success")
		}
	case c.timedOut:
		c.print(err.Error())
		c.judgeHang()
	case !c.cancelled:
		c.s.note("#%d fails: %v", c.number, err)
		c.judgeFailure(err)
	}
}

// hasSucceeded checks rules 1 and 6.
func (c *command) hasSucceeded() bool {
	switch c.kind {
	case stackRemove:
		return !slices.ContainsFunc(c.s.nodes, runsWorkloads)
	case nodeDrain:
		return !runsWorkloads(c.node) && !slices.ContainsFunc(c.s.programs.executions, c.lacksSuccessor)
	case serviceScale:
		g := c.goals[0]
		g.build = build{}
		now, _ := c.s.truth().ServiceByName(g.name())
		besidePause := isPaused(now) && c.said("the change is stored, but")
		return besidePause || c.wereDone(g)
	case clientWait:
		found := c.found(c.goals[0])
		wasUndone := found.Update.State == model.UpdateRolledBack && c.s.hasFailedUpdate(found)
		return !wasUndone && c.wereDone(c.goals...)
	}
	// A service may lose a task after its verify period, while the command waits for another service. But then it must
	// still have the deploy's release.
	isMissed := func(g goal) bool { return !c.wereDone(g) || (c.kind == stackDeploy && !c.s.holds(g)) }
	return c.wereDone(c.goals...) || !slices.ContainsFunc(c.goals, isMissed)
}

func (s *story) holds(g goal) bool {
	v, _ := s.truth().ServiceByName(g.name())
	return g.accepts(buildOf(v.Spec.Task))
}

func runsWorkloads(n *node) bool { return len(n.running()) > 0 }

// lacksSuccessor reports whether a drain has stopped a server, and no other has become ready in its slot.
func (c *command) lacksSuccessor(e *execution) bool {
	r := c.s.roleOf(e.task.ServiceName)
	t, _ := c.before.Task(e.task.ID)
	served := e.n == c.node && t.Wanted() && t.Status.State == model.TaskRunning && e.status.Stopping
	v, _ := c.s.truth().Service(e.task.Service)
	isMissed := !c.isDoneAt(goal{role: r, slots: int(v.Spec.Replicas)}, c.s.now) // a rollback may remove the slot
	return served && !r.isGlobal() && !r.ends && len(c.s.successors(e)) == 0 && isMissed
}

// found returns a goal's service as the command found it.
func (c *command) found(g goal) model.Service {
	v, _ := c.before.ServiceByName(g.name())
	return v
}

// judgeFailure checks rules 3 and 4.
func (c *command) judgeFailure(err error) {
	switch {
	case c.isDisturbed(), slices.ContainsFunc(c.dependsOn(), c.mayFail):
	case c.rival == nil:
		c.wrong("false failure")
	case !strings.Contains(err.Error(), "another"):
		c.wrong("overtaken without saying so")
	}
}

// dependsOn returns the goals whose workloads can fail the command. One that asks for no release takes any.
func (c *command) dependsOn() (goals []goal) {
	switch c.kind {
	case nodeDrain:
		for _, r := range c.s.roles {
			goals = append(goals, goal{role: r})
		}
	case serviceScale:
		for _, g := range c.goals {
			goals = append(goals, goal{role: g.role})
		}
	}
	return append(goals, c.goals...)
}

// overlaps reports whether the managers may have learnt of an event during the command. 0 means never.
func (c *command) overlaps(event time.Duration) bool {
	return event != 0 && c.s.knownBy(event) >= c.began
}

// isDisturbed reports whether a node or the registry failed. A change of leader is no excuse.
func (c *command) isDisturbed() bool {
	return c.overlaps(c.s.lost) || c.overlaps(c.s.programs.failedPull) || c.s.programs.registryDown
}

// mayFail reports whether a goal is no good release, or one of the exceptions applies.
func (c *command) mayFail(g goal) bool {
	crashedMeanwhile := func(e *execution) bool { return e.crashed && c.overlaps(e.over) }
	if g.isBroken() || slices.ContainsFunc(c.s.executionsOf(g), crashedMeanwhile) {
		return true
	}
	retriesNothing := c.kind == clientWait || c.kind == serviceScale || c.kind == nodeDrain
	if c.kind == clientWait && c.s.hasFailedUpdate(c.found(g)) {
		return true
	}
	if !g.accepts(buildOf(c.found(g).Spec.Task)) || !g.limitsRestarts() {
		return false
	}
	tasks := slices.Collect(c.before.TasksByService(c.found(g).ID))
	lacksImage := slices.ContainsFunc(tasks, func(t model.Task) bool {
		return t.Desired <= model.DesireRunning && c.s.programs.pulls[t.ID] != nil
	})
	// A retry stops no job that is still at work. That run then fails during the command.
	joinsRun := g.isJob() && slices.ContainsFunc(tasks, func(t model.Task) bool { return t.Wanted() })
	if retriesNothing || joinsRun {
		return lacksImage || c.hasFailedForGood(g)
	}
	return !g.isJob() && c.hasFailedForGood(g)
}

func isPaused(v model.Service) bool {
	return v.Update.State == model.UpdatePaused || v.Update.State == model.UpdateRollbackPaused
}

// hasFailedUpdate reports whether the last change of a service is paused, or was rolled back without a user.
func (s *story) hasFailedUpdate(v model.Service) bool {
	rolledBack := v.Update.State == model.UpdateRollingBack || v.Update.State == model.UpdateRolledBack
	return isPaused(v) || (rolledBack && !slices.Contains(s.submissions[v.ID], v.SpecVersion))
}

// hasFailedForGood reports whether the command found a slot whose workload had failed, and gets no restart today.
func (c *command) hasFailedForGood(g goal) bool {
	return slices.ContainsFunc(c.s.executionsOf(g), func(e *execution) bool {
		lostForGood := e.status.Phase == executor.Lost && g.restart == restartNever
		mayHaveAttemptsLeft := g.restart == restartTwice && !e.does(crashes) && c.failedPullsBefore(e) < 2
		crashedForGood := e.crashed && !mayHaveAttemptsLeft
		replacedBefore := slices.ContainsFunc(c.s.successors(e), func(o *execution) bool { return o.since < c.began })
		return (crashedForGood || lostForGood) && !replacedBefore
	})
}

// failedPullsBefore counts the attempts of a workload's slot and version that the registry has used up.
func (c *command) failedPullsBefore(e *execution) (n int) {
	for t := range c.before.TasksByService(e.task.Service) {
		if t.Slot == e.task.Slot && t.SpecVersion == e.task.SpecVersion && c.s.programs.pulls[t.ID] != nil {
			n++
		}
	}
	return n
}

func (c *command) hangs() bool {
	return c.s.now-max(c.began, c.s.programs.progress) > hangsAfter || c.s.now-c.began > longestCommand
}

// judgeHang checks rule 5. A program bounds client.Wait by its context, and learns of failing tasks from the error.
func (c *command) judgeHang() {
	isObstacle := func(n *node) bool {
		stillDrains := c.s.isAway(n) && runsWorkloads(n) && c.said("being drained")
		return (!n.on || stillDrains) && c.said(n.name)
	}
	failures := []string{"exit status 1", "exit status 0", "unhealthy", "node restarted", errRegistry.Error()}
	namesFailure := slices.ContainsFunc(failures, c.said)
	awaitsFailing := c.kind == clientWait && namesFailure && (c.isDisturbed() || c.mayFail(c.goals[0]))
	if !awaitsFailing && !slices.ContainsFunc(c.s.nodes, isObstacle) {
		c.wrong("hangs")
	}
}
