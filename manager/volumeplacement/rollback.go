package volumeplacement

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
)

// RollbackNeeds returns the copies to which only a rollback would return, so that a prune keeps them. The keys are the
// ids of the copies. The values name the services, each followed by "(for a rollback)".
func (f Finder) RollbackNeeds() map[string][]string {
	out := map[string][]string{}
	for s := range f.state.Shared().Services() {
		for _, name := range f.formerVolumes(s) {
			for _, c := range f.state.Shared().Copies(name) {
				hadData := c.MayHaveData() || c.Lost() // lost data returns if its disk is mounted again
				if hadData && !c.Outdated {
					out[c.ID] = append(out[c.ID], s.Spec.Name+" (for a rollback)")
				}
			}
		}
	}
	return out
}

// RollbackWarnings names the volumes to which a rollback returns, but whose data is gone.
func (f Finder) RollbackWarnings(s *model.Service) (out []string) {
	for _, name := range f.formerVolumes(s) {
		if len(f.state.Shared().Copies(name)) == 0 && len(out) < maxWarnings {
			out = append(out, fmt.Sprintf("no node has %s any more, so %s starts with it empty: if it "+
				"needs the data, scale it to 0 and import a backup", volumename.In(s.Previous.Task, name), s.Spec.Name))
		}
	}
	return out
}

// formerVolumes returns the volumes that a service has only in its previous spec.
func (f Finder) formerVolumes(s *model.Service) (names []string) {
	if s.Previous == nil || s.Removing {
		return nil
	}
	// former is the service with only the mounts that the last update has dropped.
	former := *s
	former.Spec.Task.Mounts = slices.DeleteFunc(slices.Clone(s.Previous.Task.Mounts), func(old model.Mount) bool {
		return slices.ContainsFunc(s.Spec.Task.Mounts, func(m model.Mount) bool { return m.Source == old.Source })
	})
	former.Spec.Task.Templates = s.Previous.Task.Templates // decides how placeholders in their names are replaced
	if former.Spec.Task.LocalVolumes() == nil {
		return nil
	}
	add := func(slot uint32, node model.NodeID) {
		n, _ := f.state.Node(node) // a placeholder in a volume's name may refer to the node
		for _, u := range former.Spec.VolumesOn(former.NextTask(slot), n) {
			names = append(names, u.Name)
		}
	}
	if s.Spec.Mode.PerNode() {
		for _, node := range f.nodesMatching(f.allNodes(), s.Previous.Task) {
			add(globalSlot, node)
		}
	} else {
		for _, number := range f.slotNumbers(&former) {
			slot, _ := f.state.Slot(s.ID, number)
			add(number, slot.Node)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
