package state

import (
	"fmt"
	"iter"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A copy is the volume of one name on one node. A decision makes one copy the current one, which services use, and
// outdates the others. Each decision has a rising number, its generation.
//
// A branch is a set of copies that have replaced each other, with one current copy. A name has several branches only if
// its users cannot share a node. apply_decision.go records the decisions.

// Volume returns the record of a volume on a node. If there is none, it returns one for a missing volume and false.
func (s *State) Volume(name string, node model.NodeID) (model.VolumeCopy, bool) {
	id := model.VolumeCopyID(name, node)
	if c, ok := value(&s.volumes, id); ok {
		return c, true
	}
	missing := model.VolumeReport{Name: name, Missing: true}
	return model.VolumeCopy{ID: id, Node: node, VolumeReport: missing}, false
}

// Volume returns the record with an id, or nil.
func (r Shared) Volume(id string) *model.VolumeCopy { return pointer(&r.s.volumes, id) }

// Volumes iterates over the volumes of all nodes, by id.
func (r Shared) Volumes() iter.Seq[*model.VolumeCopy] { return pointers(&r.s.volumes) }

// Copies returns the copies of a volume, by node id.
func (r Shared) Copies(name string) (all []*model.VolumeCopy) {
	for _, it := range r.s.volumes.prefix(model.VolumeCopyID(name, "")) {
		all = append(all, &it.v)
	}
	return all
}

// VolumesByNode iterates over the volumes of a node.
func (r Shared) VolumesByNode(id model.NodeID) iter.Seq[*model.VolumeCopy] {
	return pointersByIndex(r.s, byVolumeNode, string(id)+sep, &r.s.volumes)
}

// ServicesByVolume iterates over the services whose specs have this name for a local volume. Placeholders in their
// names are not replaced.
func (r Shared) ServicesByVolume(name string) iter.Seq[*model.Service] {
	return pointersByIndex(r.s, byVolumeService, name+sep, &r.s.services)
}

// HasSlot reports whether any slot has c among its Reads or Writes.
func (r Shared) HasSlot(c *model.VolumeCopy) bool {
	return r.s.index[byVolumeSlot].hasPrefix(c.ID + sep)
}

// HasWriter reports whether any slot has c among its Writes.
func (r Shared) HasWriter(c *model.VolumeCopy) bool {
	return r.s.index[byVolumeSlot].hasPrefix(join(c.ID, "w"))
}

// SlotsOn iterates over the slots that have c among their Reads or Writes.
func (r Shared) SlotsOn(c *model.VolumeCopy) iter.Seq[*model.Slot] {
	return pointersByIndex(r.s, byVolumeSlot, c.ID+sep, &r.s.slots)
}

// Decides reports whether only recorded decisions change the current copy of a volume. That is so from
// model.DecisionLevel on; oldvolumes.go has the earlier rules.
func (s *State) Decides() bool { return s.Level() >= model.DecisionLevel }

// Branch returns the current and the outdated copies of one branch of a volume. A copy without any decision (not
// Recorded) belongs to no branch.
func (r Shared) Branch(name, branch string) []*model.VolumeCopy {
	other := func(c *model.VolumeCopy) bool { return !c.Recorded() || c.Branch != branch }
	return slices.DeleteFunc(r.Copies(name), other)
}

// NewBranch returns the name of a new branch that a slot begins: the slot's name, "#" and a number that sorts after
// those of its earlier branches.
func (s *State) NewBranch(name, slot string) string {
	return fmt.Sprintf("%s#%016x", slot, s.LastDecision(name))
}

// LastDecision returns the generation of the last decision about a volume, or 0 if there is none.
func (s *State) LastDecision(name string) uint64 { return lastDecision(s.Shared().Copies(name)) }

func lastDecision(all []*model.VolumeCopy) (last uint64) {
	for _, c := range all {
		last = max(last, c.LastDecision())
	}
	return last
}

// Gone reports whether the data of a copy has vanished (Lost), or its node was removed.
func (s *State) Gone(c *model.VolumeCopy) bool { return c.Lost() || !s.nodes.has(string(c.Node)) }

// OnOutdatedCopy reports whether a decision has put another copy in the place of one that a task uses.
func (s *State) OnOutdatedCopy(t model.Task) bool {
	uses, _ := s.volumesOf(t)
	return s.Decides() && slices.ContainsFunc(uses, func(u model.VolumeUse) bool {
		v, _ := s.Volume(u.Name, t.Node)
		return u.Tracked && v.Outdated // without Tracked, a task uses whichever copy its node has
	})
}

// checkLosses returns an error if a node has lost the data of one of a task's volumes.
func (s *State) checkLosses(t model.Task, n model.Node) error {
	if len(t.Spec.Mounts) == 0 {
		return nil
	}
	service, _ := s.Service(t.Service)
	for _, u := range service.Spec.VolumesOn(t, n) {
		if v, _ := s.Volume(u.Name, n.ID); v.Lost() {
			return model.CauseVolumeLost.Of(u.Name).Errorf("the data of volume %s is missing", u.Name)
		}
	}
	return nil
}
