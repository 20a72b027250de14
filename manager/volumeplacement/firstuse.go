package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// NewVolumes returns, for each node, the named volumes that a spec would begin to use empty, so that data of that name
// outside the cluster would be missed there. old is nil for a new service.
//
// A volume that its tasks follow counts on all nodes, because the data may be on one that the constraints exclude.
func (f Finder) NewVolumes(spec model.ServiceSpec, old *model.ServiceSpec) map[model.NodeID][]string {
	hasTasks := func(s *model.ServiceSpec) bool { return s != nil && (s.Replicas > 0 || s.Mode.PerNode()) }
	s := &model.Service{Spec: spec}
	s.Spec.Task.Mounts = filter(spec.Task.Mounts, func(m model.Mount) bool {
		isInUse := hasTasks(old) && slices.ContainsFunc(old.Task.Mounts, func(o model.Mount) bool { return o.Source == m.Source })
		hasDevice := m.Volume != nil && m.Volume.Device != ""
		return !isInUse && !hasDevice && !m.Anonymous() && !m.Scratch()
	})
	if !hasTasks(&spec) || spec.IsRun() || s.Spec.Task.LocalVolumes() == nil {
		return nil
	}
	numbers := []uint32{globalSlot}
	if spec.Mode.HasSlots() {
		numbers = f.slotNumbers(s)
	}
	isUsed := func(c *model.VolumeCopy) bool {
		return c.MayHaveData() || c.Remote || c.Lost() || (c.Recorded() && !c.Missing)
	}
	out, seen := map[model.NodeID][]string{}, map[string]bool{}
	for _, number := range numbers[:min(len(numbers), checkedSlots)] {
		for _, u := range s.Spec.VolumesOn(s.NextTask(number), model.Node{}) {
			if seen[u.Name] || model.ValidateVolumeName(u.Name) != nil {
				continue
			}
			seen[u.Name] = true
			used := nodesOf(filter(f.state.Shared().Copies(u.Name), isUsed))
			var nodes []model.NodeID
			switch {
			case !u.Follows:
				nodes = f.nodesFor(spec)
			case used == nil:
				nodes = f.allNodes()
			}
			for _, id := range nodes {
				if !slices.Contains(used, id) {
					out[id] = append(out[id], u.Name)
				}
			}
		}
	}
	return out
}
