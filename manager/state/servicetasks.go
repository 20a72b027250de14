package state

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// State.serviceTasks is the index of tasks by service. Unlike the other indexes, it points to the tasks instead of
// naming them. Planners read all tasks of a service for each of its changes, and with many replicas, looking each one
// up by its id would take most of their time.

// slotPrefix returns the beginning of the keys of a slot's tasks.
func slotPrefix(s model.ServiceID, slot uint32) string { return string(s) + sep + be32(slot) }

// serviceTaskKeys returns the keys of a task, which may be nil.
func serviceTaskKeys(it *item[model.Task]) []string {
	if it == nil {
		return nil
	}
	t := &it.v
	withinSlot := be64(t.Meta.Created) + sep + string(t.ID)
	keys := []string{slotPrefix(t.Service, t.Slot) + withinSlot}
	if t.Member != "" { // a sandbox that has joined an external service counts among its tasks, without a slot
		keys = append(keys, slotPrefix(t.Member, 0)+withinSlot)
	}
	return keys
}

// syncServiceTasks updates the index after a task was stored or removed.
func (s *State) syncServiceTasks(old, next *item[model.Task]) {
	nextKeys := serviceTaskKeys(next)
	for _, key := range serviceTaskKeys(old) {
		if !slices.Contains(nextKeys, key) {
			s.serviceTasks.delete(key)
		}
	}
	for _, key := range nextKeys {
		s.serviceTasks.set(key, next)
	}
}

// serviceTaskPointers iterates over the tasks whose keys begin with prefix. It does not copy the tasks.
func (s *State) serviceTaskPointers(prefix string) iter.Seq[*model.Task] {
	return func(yield func(*model.Task) bool) {
		for _, it := range s.serviceTasks.prefix(prefix) {
			if !yield(&it.v) {
				return
			}
		}
	}
}

// serviceTaskValues is like serviceTaskPointers, but copies the tasks.
func (s *State) serviceTaskValues(prefix string) iter.Seq[model.Task] {
	return func(yield func(model.Task) bool) {
		for t := range s.serviceTaskPointers(prefix) {
			if !yield(*t) {
				return
			}
		}
	}
}

// checkServiceTasks checks that the index points to the current version of each task, and to nothing else.
func (s *State) checkServiceTasks() error {
	var rebuilt State
	for _, it := range s.tasks.all() {
		rebuilt.syncServiceTasks(nil, it)
	}
	if got, want := maps.Collect(s.serviceTasks.all()), maps.Collect(rebuilt.serviceTasks.all()); !maps.Equal(got, want) {
		return fmt.Errorf("the %d tasks in the index by service are not the %d stored ones", len(got), len(want))
	}
	return nil
}
