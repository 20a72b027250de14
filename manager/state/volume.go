package state

import (
	"iter"

	"github.com/swarmnet/swarmnet"
)

// Volume returns the record of a volume on a node. If there is none, it returns one for a missing volume and false.
func (s *State) Volume(name string, node swarmnet.NodeID) (swarmnet.VolumeCopy, bool) {
	id := swarmnet.VolumeCopyID(name, node)
	if c, ok := value(&s.volumes, id); ok {
		return c, true
	}
	missing := swarmnet.VolumeReport{Name: name, Missing: true}
	return swarmnet.VolumeCopy{ID: id, Node: node, VolumeReport: missing}, false
}

// Volumes iterates over the volumes of all nodes, by id.
func (r Shared) Volumes() iter.Seq[*swarmnet.VolumeCopy] { return pointers(&r.s.volumes) }

// Copies returns the copies of a volume, by node id.
func (r Shared) Copies(name string) (all []*swarmnet.VolumeCopy) {
	for _, it := range r.s.volumes.prefix(swarmnet.VolumeCopyID(name, "")) {
		all = append(all, &it.v)
	}
	return all
}

// VolumesByNode iterates over the volumes of a node.
func (r Shared) VolumesByNode(id swarmnet.NodeID) iter.Seq[*swarmnet.VolumeCopy] {
	return indexed(r.s, byVolumeNode, string(id)+sep, &r.s.volumes)
}

// ServicesByVolume iterates over the services whose specs have exactly this name for a local volume.
func (r Shared) ServicesByVolume(name string) iter.Seq[*swarmnet.Service] {
	return indexed(r.s, byVolumeService, name+sep, &r.s.services)
}

// HasSlot reports whether a slot has a copy among its Reads or Writes.
func (r Shared) HasSlot(c *swarmnet.VolumeCopy) bool {
	return r.s.index[byVolumeSlot].hasPrefix(c.ID + sep)
}

// HasWriter reports whether a slot has a copy among its Writes.
func (r Shared) HasWriter(c *swarmnet.VolumeCopy) bool {
	return r.s.index[byVolumeSlot].hasPrefix(join(c.ID, "w"))
}
