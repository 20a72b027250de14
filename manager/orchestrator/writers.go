package orchestrator

import (
	"slices"

	"github.com/swarmnet/swarmnet"
)

// awaitsOwnSlot reports whether a task cannot start while an earlier one of its slot writes to its volume. A
// start-first update would then never end. Often only the node knows that, because it depends on the image.
func awaitsOwnSlot(t *swarmnet.Task) bool {
	why := t.Status.Why()
	return t.Wanted() && why.Code == swarmnet.CauseSecondWriter && why.Subject == t.ShortName()
}

// writerProblem adds the problem of a task that waits for another writer. That is no failure if the other is a task of
// the same service that is going to end.
func (c *convergence) writerProblem(t *swarmnet.Task, why swarmnet.Cause) {
	isFirst := func(o *swarmnet.Task) bool { return o.ID != t.ID && o.ShortName() == why.Subject }
	lasts := func(o *swarmnet.Task) bool { return isFirst(o) && o.Wanted() && !c.Spec.Mode.IsJob() }
	if awaitsOwnSlot(t) || (slices.ContainsFunc(c.tasks, isFirst) && !slices.ContainsFunc(c.tasks, lasts)) {
		c.taskProblem(t, why.WithoutAdvice(t.Status.Message), swarmnet.CausePassing.Of(""), false)
		return
	}
	c.taskProblem(t, t.Status.Message, why, true)
}
