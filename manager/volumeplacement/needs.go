package volumeplacement

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// slotNumbers returns the numbers of a service's slots, including those that are scaled down. A service without
// replicas still has its first. Slots that would all get the same answer are represented by one.
func (f Finder) slotNumbers(s *model.Service) (numbers []uint32) {
	count := max(s.Spec.Replicas, 1)
	// All slots of a job use the same copies, unless a placeholder in a volume's name gives each its own. The replicas
	// of other services may be on different nodes.
	templated := slices.ContainsFunc(s.Spec.Task.LocalVolumes(), func(u model.VolumeUse) bool {
		return strings.Contains(u.Name, "{{")
	})
	if s.Spec.Mode.IsJob() && !templated {
		count = 1
	}
	for number := range count {
		numbers = append(numbers, number+1)
	}
	for sl := range f.state.Slots(s.ID) {
		if sl.Number > count && !s.Spec.Mode.IsJob() {
			numbers = append(numbers, sl.Number)
		}
	}
	return numbers
}

// Needs returns the names of the services that need each volume, by model.VolumeCopyID. A service needs a copy if
// one of its tasks would or might start on it. If onlyNode is not empty, the result is complete only for that node.
func (f Finder) Needs(onlyNode model.NodeID) map[string][]string {
	out := map[string][]string{}
	nodes := []model.NodeID{onlyNode}
	if onlyNode == "" {
		nodes = f.allNodes()
	}
	for s := range f.state.Shared().Services() {
		if s.Removing || s.Spec.Task.LocalVolumes() == nil {
			continue
		}
		addNeeds := func(t model.Task, node model.NodeID) {
			n, _ := f.state.Node(node)
			for _, u := range s.Spec.VolumesOn(t, n) {
				if id := model.VolumeCopyID(u.Name, node); !slices.Contains(out[id], s.Spec.Name) {
					out[id] = append(out[id], s.Spec.Name)
				}
			}
		}
		if s.Spec.Mode.PerNode() {
			matches := s.Spec.Task.Placement.Matcher()
			for _, id := range nodes {
				if n, _ := f.state.Node(id); matches(n) {
					addNeeds(s.NextTask(globalSlot), id)
				}
			}
			continue
		}
		for _, number := range f.slotNumbers(s) {
			t := s.NextTask(number)
			// loc.Node is the node with the slot's data. loc.Choices has other nodes on which its next task might
			// start, and the lines below add more.
			loc := f.Of(&t)
			if loc.Unheard != "" { // a node has yet to report its volumes, so the task may end up anywhere
				loc.Choices = slices.Clip(nodes) // the appends below must not write into nodes
			}
			vt := f.volumeTaskOf(&t)
			// A user may have released the slot, which lets it start without its data. That data stays needed all the same.
			loc.Choices = append(loc.Choices, nodesOf(vt.dataCopies())...)
			// If the node with the data is away, a user may send the slot to a node with an imported backup.
			if loc.Node != "" && !f.isReady(loc.Node) {
				loc.Choices = append(loc.Choices, f.ImportNode(&t))
			}
			// If the task cannot run on the node with its data, its error message advises alternativeNode, whose copy
			// is then needed.
			for _, id := range append(loc.Choices, loc.Node, vt.alternativeNode(loc.Node)) {
				if id != "" && (onlyNode == "" || id == onlyNode) {
					addNeeds(t, id)
				}
			}
		}
	}
	return out
}
