package state

import (
	"cmp"
	"maps"
	"reflect"

	"github.com/swarmnet/swarmnet/model"
)

// specUpdated returns the revision in which the spec of an object that is being stored was last changed. sameSpec tells
// whether its old version has the same spec.
func (x *tx) specUpdated(sameSpec bool, oldSpecUpdated uint64, oldMeta model.Meta) uint64 {
	switch {
	case x.s.Level() < SpecLevel:
		return 0
	case sameSpec:
		return cmp.Or(oldSpecUpdated, oldMeta.Updated) // an object from before SpecLevel has no SpecUpdated
	}
	return x.s.revision
}

// specChanged reports whether the spec of an object may have changed since a user read it. version is the Meta.Updated
// that the user saw, or 0 for no check. updated is the object's SpecUpdated. Changes by planners and nodes do not
// count, except below SpecLevel.
func specChanged(version, updated uint64, meta model.Meta) bool {
	switch {
	case version == 0 || version == meta.Updated:
		return false
	case updated == 0: // below SpecLevel, any change may have been one of the spec
		return true
	}
	// A version above meta.Updated is not from the history of this object.
	return version < updated || version > meta.Updated
}

func stampCluster(x *tx, old *item[model.Cluster], v *model.Cluster) {
	if old != nil {
		v.SpecUpdated = x.specUpdated(reflect.DeepEqual(old.v.Spec, v.Spec), old.v.SpecUpdated, old.v.Meta)
	}
}

func stampNode(x *tx, old *item[model.Node], v *model.Node) {
	before := old.value()
	same := maps.Equal(before.Spec.Labels, v.Spec.Labels) && reflect.DeepEqual(before.Spec, v.Spec) // the quick test first
	v.SpecUpdated = x.specUpdated(same, before.SpecUpdated, before.Meta)
}

func stampService(x *tx, old *item[model.Service], v *model.Service) {
	before := old.value()
	v.SpecUpdated = x.specUpdated(reflect.DeepEqual(before.Spec, v.Spec), before.SpecUpdated, before.Meta)
}
