package orchestrator

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// awaitsOldTasksVolume reports whether a task cannot start because an earlier one of its slot writes to a volume that
// allows only one writer. A start-first update must then stop that task first, or it would never end.
func awaitsOldTasksVolume(t *model.Task) bool {
	// The task's node reports this, because only the image may show that it is such a database. The subject names the
	// other writer as SERVICE.SLOT.
	why := t.Status.Why()
	return t.Wanted() && why.Code == model.CauseSecondWriter && why.Subject == t.ShortName()
}

// addWriterProblem adds the problem of a task that waits for another writer. That is no failure if the other is a task
// of the same service that is going to end.
func (c *statusBuilder) addWriterProblem(t *model.Task, why model.Cause) {
	isOtherWriter := func(o *model.Task) bool { return o.ID != t.ID && o.ShortName() == why.Subject }
	// The task of a job ends by itself.
	keepsWriting := func(o *model.Task) bool { return isOtherWriter(o) && o.Wanted() && !c.Spec.Mode.IsJob() }
	otherWillEnd := slices.ContainsFunc(c.tasks, isOtherWriter) && !slices.ContainsFunc(c.tasks, keepsWriting)
	if awaitsOldTasksVolume(t) || otherWillEnd {
		// CausePassing marks a wait that ends by itself, and so needs no advice.
		c.addTaskProblem(t, why.WithoutAdvice(t.Status.Message), model.CausePassing.Of(""), asWait)
		return
	}
	c.addTaskProblem(t, t.Status.Message, why, asFailure)
}
