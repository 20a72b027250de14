package simulation

import (
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// checkSpread checks that an update takes no slot to a node with more of the service's other slots, unless the slot
// cannot stay.
func (w *World) checkSpread(s *state.State, c state.AssignTask) {
	view := s.Shared()
	t := view.Task(c.Task)
	if t == nil || t.Slot == 0 {
		return
	}
	old := predecessor(view, t)
	updates := old != nil && old.SpecVersion != t.SpecVersion
	if !updates || !mayStay(s, t, view.Node(old.Node)) {
		return
	}
	others := otherSlots(view, t)
	if others[c.Node] > others[old.Node] {
		w.fail("an update takes %s from %s, which has %d other slots, to %s, which has %d", t.SlotName(),
			w.byID[old.Node].name, others[old.Node], w.byID[c.Node].name, others[c.Node])
	}
}

// predecessor returns the last task with a node in the slot of a task that has none yet, or nil.
func predecessor(view state.Shared, t *model.Task) (last *model.Task) {
	for o := range view.TasksBeside(t) {
		if o.Node != "" {
			last = o
		}
	}
	return last
}

// mayStay reports whether only the load decides if a task gets a node.
func mayStay(s *state.State, t *model.Task, n *model.Node) bool {
	view := s.Shared()
	tied := t.Spec.HasData() || t.Owner != "" || len(view.Sidecars(view.Service(t.Service))) > 0
	if tied || n == nil || len(n.Failures) > 0 {
		return false
	}
	for o := range view.TasksByService(t.Service) {
		failed := o.Status.State == model.TaskFailed || o.Status.State == model.TaskRejected
		if failed && o.Node == n.ID && o.SpecVersion == t.SpecVersion {
			return false
		}
	}
	return t.Spec.Placement.Matcher()(*n) && s.CheckFit(*t, *n) == nil
}

// otherSlots counts the other slots of a task's service by the node of their newest task.
func otherSlots(view state.Shared, t *model.Task) map[model.NodeID]int {
	nodes := map[uint32]model.NodeID{}
	for o := range view.TasksByService(t.Service) { // the newest of a slot is last
		if o.Slot != t.Slot && o.Wanted() && !view.Lost(o) {
			nodes[o.Slot] = o.Node
		}
	}
	counts := map[model.NodeID]int{}
	for _, id := range nodes {
		counts[id]++
	}
	return counts
}
