package volumeplacement

import "github.com/swarmnet/swarmnet/model"

// Holds returns the mounts that keep the slot of a task on a node. The task need not exist yet.
func (f Finder) Holds(t *model.Task) (holds []model.Hold) {
	vt := f.volumeTaskOf(t)
	for _, m := range t.Spec.Mounts {
		if (model.TaskSpec{Mounts: []model.Mount{m}}).HasData() && vt.Pinned() && vt.slot.Node != "" {
			holds = append(holds, model.Hold{Mount: m, Node: vt.slot.Node})
		}
	}
	return holds
}
