package volumeplacement

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Two writers whose constraints exclude each other get separate volumes of one name (partners.go). That is right for
// the members of a cluster, but a backup would save an empty volume. This file refuses such a pair, unless it is stored
// already.

// CheckSharing refuses a spec that begins to write to another service's volume, but cannot run on the same node. old is
// nil for a new service. A stored mount is not checked, because its slot stays with the copy that it has used.
func CheckSharing(v *state.State, spec model.ServiceSpec, old *model.ServiceSpec) error {
	f := In(v)
	for _, m := range sharedMounts(v, spec) {
		isSameVolume := func(o model.Mount) bool { return o.Source == m.Source }
		if old != nil && slices.ContainsFunc(sharedMounts(v, *old), isSameVolume) {
			continue
		}
		for o := range v.Shared().ServicesByVolume(m.Source) {
			needsSameFiles := func(theirs model.Mount) bool {
				return isSameVolume(theirs) && !mayDiffer(spec.Task, o.Spec.Task, m, theirs)
			}
			if o.Spec.Name == spec.Name || o.Removing || !mayExcludeEachOther(spec.Task, o.Spec.Task) {
				continue
			}
			if slices.ContainsFunc(sharedMounts(v, o.Spec), needsSameFiles) && f.wouldSplit(m.Source, spec, o.Spec) {
				return fmt.Errorf("%s and %s would get a different volume %s, because their constraints exclude each "+
					"other: let them run on one node, put the volume on NFS, or allow that with the label %s=true on %[1]s",
					spec.Name, o.Spec.Name, m.Source, ownlabels.PerNodeVolumes)
			}
		}
	}
	return nil
}

// mayExcludeEachOther is a quick test that spares most pairs the comparison of their nodes.
func mayExcludeEachOther(a, b model.TaskSpec) bool {
	hasSidecar := a.SidecarOf() != "" || b.SidecarOf() != "" // it also has the constraints of its owner
	bothConstrained := len(a.Placement.Constraints) > 0 && len(b.Placement.Constraints) > 0
	return hasSidecar || (bothConstrained && !a.SameConstraints(b)) || !slices.Equal(a.Placement.Platforms, b.Placement.Platforms)
}

// sharedMounts returns the writable named volumes of which a service expects a single copy.
func sharedMounts(v *state.State, s model.ServiceSpec) []model.Mount {
	if s.Mode.PerNode() || s.IsRun() || s.Labels[ownlabels.PerNodeVolumes] == "true" {
		return nil
	}
	if s.SpreadsVolumes() && wantsPerNodeVolumes(s) {
		return nil
	}
	return filter(s.Task.Mounts, func(m model.Mount) bool { return !m.ReadOnly && !m.Anonymous() && mayBeSplit(v, m) })
}

// mayDiffer reports whether two tasks lose nothing if their mounts of one volume have different files.
func mayDiffer(a, b model.TaskSpec, inA, inB model.Mount) bool {
	separateParts := inA.Subpath != "" && inB.Subpath != "" && !binds.Overlap(inA.Subpath, inB.Subpath)
	areTwins := inA.Target == inB.Target && runSameProgram(a, b)
	return separateParts || areTwins || (inA.Scratch() && inB.Scratch())
}

// runSameProgram reports whether two tasks have the same command and image, apart from its version.
func runSameProgram(a, b model.TaskSpec) bool {
	if a.Container == nil || b.Container == nil {
		return a.Container == b.Container && slices.Equal(a.Command, b.Command)
	}
	imageA, _ := model.ParseStoredImage(a.Image()) // the state refuses an invalid name
	imageB, _ := model.ParseStoredImage(b.Image())
	return imageA.Registry == imageB.Registry && imageA.Path == imageB.Path &&
		slices.Equal(a.Container.Entrypoint, b.Container.Entrypoint) && slices.Equal(a.Container.Args, b.Container.Args)
}

// wouldSplit reports whether two services can run, but not on the same node, and one would lack data of a volume. If
// both have some, as after `stack rm`, they only return to it.
func (f Finder) wouldSplit(volume string, a, b model.ServiceSpec) bool {
	nodesA, nodesB := f.nodesFor(a), f.nodesFor(b)
	isCommon := func(id model.NodeID) bool { return slices.Contains(nodesB, id) }
	if len(nodesA) == 0 || len(nodesB) == 0 || slices.ContainsFunc(nodesA, isCommon) {
		return false
	}
	hasData := func(id model.NodeID) bool {
		c, _ := f.state.Volume(volume, id)
		return c.HasData && !c.Outdated
	}
	return !slices.ContainsFunc(nodesA, hasData) || !slices.ContainsFunc(nodesB, hasData)
}

// nodesFor returns the nodes that meet the constraints of a service and, for a sidecar, those of its owner.
func (f Finder) nodesFor(s model.ServiceSpec) []model.NodeID {
	nodes := f.nodesMatching(f.allNodes(), s.Task)
	if owner := f.state.Shared().Owner(&model.Service{Spec: s}); owner != nil {
		return f.nodesMatching(nodes, owner.Spec.Task)
	}
	return nodes
}
