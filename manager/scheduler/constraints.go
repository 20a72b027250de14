package scheduler

import (
	"github.com/swarmnet/swarmnet/model"
)

// matcherFor returns a function that reports whether a node may get a task, or its successor. It is nil if all may.
//
// An update keeps a task if it only changes constraints that the task's node meets. Such a task has constraints that no
// longer count, and passes them on to a successor while a later update is unfinished.
func (p *planner) matcherFor(t *model.Task) func(model.Node) bool {
	with := func(spec model.TaskSpec) func(model.Node) bool {
		return model.Placement{Constraints: spec.Placement.Constraints, Platforms: t.Spec.Placement.Platforms}.Matcher()
	}
	s := p.view.Service(t.Service)
	switch {
	case s == nil || t.Spec.SameConstraints(s.Spec.Task):
	case s.Update.Settled() || s.Update.Rebalancing():
		return with(s.Spec.Task)
	case s.Previous != nil && !t.Spec.SameConstraints(s.Previous.Task):
		before, after := with(s.Previous.Task), with(s.Spec.Task)
		return func(n model.Node) bool { return before(n) || after(n) }
	}
	if len(t.Spec.Placement.Constraints)+len(t.Spec.Placement.Platforms) == 0 {
		return nil
	}
	return t.Spec.Placement.Matcher()
}
