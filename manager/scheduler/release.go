package scheduler

import (
	"fmt"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// Releases has the commands that release a slot, and those that write to its folders. They must share one log entry, so
// that no task starts in between.
type Releases struct {
	Node     model.NodeID // the slots go there; if it is empty, the scheduler chooses
	Commands []state.Command
	Tasks    []*model.Task // the next tasks of the released slots
	Notes    []string
}

// PlanReleases plans `swarmnet service release`, by which a user lets a slot start without its data. If that names no
// node, one with imported copies is chosen. The error may be a *state.Rejection.
func PlanReleases(v *state.State, first state.ReleaseSlot, now time.Time) (plan Releases, _ error) {
	service, _ := v.Service(first.Service)
	d, finder := state.NewDraft(v, now), volumeplacement.In(v)
	queue := []*model.Task{new(service.NextTask(first.Slot))}
	if first.Node == "" {
		first.Node = finder.ImportNode(queue[0])
	}
	plan.Node = first.Node
	if node := binds.Node(service.Spec); node != "" && node != first.Node {
		return plan, fmt.Errorf("a deploy of an older swarmnet has constrained service %s to its node: upgrade all "+
			"managers, and deploy its stack again", service.Spec.Name)
	}
	isQueued := map[string]bool{model.SlotID(first.Service, first.Slot): true}
	enqueue := func(tasks []*model.Task) {
		for _, t := range tasks {
			if id := model.SlotID(t.Service, t.Slot); !isQueued[id] {
				isQueued[id] = true
				queue = append(queue, t)
			}
		}
	}
	for i := 0; i < len(queue); i++ {
		t := queue[i]
		if was, _ := v.Slot(t.Service, t.Slot); was.Node != first.Node {
			enqueue(finder.FolderSharers(t))
		}
		if slot, _ := d.View().Slot(t.Service, t.Slot); i > 0 && slot.Node == first.Node { // its volumes have taken it along
			plan.Tasks = append(plan.Tasks, t)
			continue
		}
		asked := state.ReleaseSlot{Service: t.Service, Slot: t.Slot, Node: first.Node, Stop: first.Stop}
		release, notes, err := volumeplacement.In(d.View()).Release(asked)
		if err != nil {
			return Releases{}, err
		}
		if i > 0 {
			shared := "a folder"
			if v.Shared().NetworkGroup(v.Shared().Service(t.Service)) != nil {
				shared = "a folder or a network"
			}
			plan.Notes = append(plan.Notes, queue[0].SlotName()+" takes "+t.SlotName()+" along, because they share "+shared)
		}
		plan.Notes = append(plan.Notes, notes...)
		if release == nil {
			continue
		}
		if r := d.Do(release); r.Err != nil {
			return Releases{}, r.Err
		}
		plan.Commands = append(plan.Commands, release)
		plan.Tasks = append(plan.Tasks, t)
		enqueue(carriedWithBinds(v, release))
	}
	return plan, nil
}

// carriedWithBinds returns the next tasks of the slots that a release takes along for their volumes, if they also have
// bind mounts. They leave those behind, too.
func carriedWithBinds(v *state.State, cmd state.Command) (tasks []*model.Task) {
	release, _ := cmd.(state.ReleaseSlot)
	if release.Decision == nil {
		return nil
	}
	for _, id := range release.Decision.Carried {
		slot := v.Shared().Slot(id)
		if slot == nil { // a new sidecar has not run yet
			continue
		}
		if next := v.Shared().Service(slot.Service).NextTask(slot.Number); binds.Watched(next.Spec) != nil {
			tasks = append(tasks, &next)
		}
	}
	return tasks
}
