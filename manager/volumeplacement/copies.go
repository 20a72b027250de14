package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A copy is the volume of one name on one node. A decision of the managers records one copy as current, and the copy
// that it replaces becomes outdated. The copies that have replaced each other are a branch, and its head is the current
// one or, if that is gone, an outdated one.

type copies = []*model.VolumeCopy

const (
	// mainBranch is the name of a volume's first branch. Most volumes have no other.
	mainBranch = ""
	// globalSlot is the slot number of a global service's tasks, which have no slots.
	globalSlot = 0
)

// filter returns the items for which keep holds, or nil.
func filter[T any](all []T, keep func(T) bool) (out []T) {
	for _, c := range all {
		if keep(c) {
			out = append(out, c)
		}
	}
	return out
}

// narrowByPreference filters by each preference in turn, but skips one that would leave nothing.
func narrowByPreference[T any](all []T, preferences ...func(T) bool) []T {
	for _, isPreferred := range preferences {
		if better := filter(all, isPreferred); better != nil {
			all = better
		}
	}
	return all
}

func mayHaveData(c *model.VolumeCopy) bool    { return c.MayHaveData() }
func isCurrent(c *model.VolumeCopy) bool      { return c.Current() }
func isInMainBranch(c *model.VolumeCopy) bool { return c.Branch == mainBranch }

func nodesOf(all copies) (ids []model.NodeID) {
	for _, c := range all {
		ids = append(ids, c.Node)
	}
	return ids
}

// newestFirst returns copies with the last written one first.
func newestFirst(all copies) copies {
	return slices.SortedStableFunc(slices.Values(all), func(a, b *model.VolumeCopy) int {
		return b.Written.Compare(a.Written)
	})
}

// branchHeads returns the current copies of a volume. A branch whose current copy is gone is represented by an outdated
// one.
func (f Finder) branchHeads(name string) copies {
	all := f.state.Shared().Copies(name)
	found := filter(all, isCurrent)
	for _, c := range all {
		sameBranch := func(o *model.VolumeCopy) bool { return o.Branch == c.Branch }
		if c.Outdated && !slices.ContainsFunc(found, sameBranch) {
			found = append(found, c)
		}
	}
	return found
}

// lastWritten guesses the latest copies from their file times, among those with data and without a decision. It drops a
// copy only if another is clearly later, and not also the reverse.
func lastWritten(all copies) copies {
	data := filter(all, func(c *model.VolumeCopy) bool { return !c.Recorded() && c.MayHaveData() })
	return filter(data, func(c *model.VolumeCopy) bool {
		return !slices.ContainsFunc(data, func(o *model.VolumeCopy) bool {
			return o != c && o.Supersedes(c.VolumeReport) && !c.Supersedes(o.VolumeReport)
		})
	})
}

// latestCopies returns the copies that services use, or would have to choose from. It returns nil if the current copy
// is gone, if each node has its own files, or if no copy has data or a slot.
func (f Finder) latestCopies(name string) copies {
	// A decision for a copy with data outweighs all file times.
	if headsWithData := filter(f.branchHeads(name), f.branchMayHaveData); headsWithData != nil {
		return filter(headsWithData, isCurrent) // nil if the current copy is gone
	}
	all := f.state.Shared().Copies(name)
	if f.isWrittenOnEachNode(name) { // each copy has its own files
		return nil
	}
	if written := lastWritten(all); written != nil {
		return written
	}
	// No copy has data. The empty ones that slots use remain.
	return filter(filter(all, isCurrent), f.branchHasSlots)
}

// branchHasSlots reports whether a slot uses the head of a branch, or has yet to follow it from an outdated copy.
func (f Finder) branchHasSlots(head *model.VolumeCopy) bool {
	return slices.ContainsFunc(f.state.Shared().Branch(head.Name, head.Branch), f.state.Shared().HasSlot)
}

// spreadingService returns a service that spreads a volume, or nil. Such a service is global or has several replicas,
// and keeps a separate volume of this name on each of its nodes.
func (f Finder) spreadingService(name string) *model.Service {
	for s := range f.state.Shared().ServicesByVolume(name) {
		if s.Spec.SpreadsVolumes() {
			return s
		}
	}
	return nil
}

// hasFollower reports whether a service mounts a volume without spreading it, and so runs on the node with the data.
func (f Finder) hasFollower(name string) bool {
	for s := range f.state.Shared().ServicesByVolume(name) {
		if !s.Spec.SpreadsVolumes() {
			return true
		}
	}
	return false
}

// isWrittenOnEachNode reports whether a service writes to several copies, whose file times then say nothing.
func (f Finder) isWrittenOnEachNode(name string) bool {
	for s := range f.state.Shared().ServicesByVolume(name) {
		if s.Spec.SpreadsVolumes() && mayWrite(s, name) {
			return len(filter(f.state.Shared().Copies(name), mayHaveData)) > 1
		}
	}
	return false
}

// isUnusedSinceReplaced reports whether a copy with data has replaced c, as after a move, and no service has used c
// since.
func (f Finder) isUnusedSinceReplaced(c *model.VolumeCopy) bool {
	if !wasReplaced(c) || f.state.Shared().HasSlot(c) {
		return false
	}
	for s := range f.state.Shared().ServicesByVolume(c.Name) {
		if s.Spec.Mode.PerNode() && f.volumeTaskOf(new(s.NextTask(globalSlot))).allowsNodeOf(c) { // its task there uses c
			return false
		}
	}
	return slices.ContainsFunc(filter(f.state.Shared().Branch(c.Name, c.Branch), isCurrent), mayHaveData)
}

func mayWrite(s *model.Service, name string) bool {
	return slices.Contains(s.Spec.Task.WritableVolumes(), name)
}

// Condition is the state of a copy in relation to the other copies of its name, as `volume ls` shows it.
type Condition string

// These are the conditions.
const (
	Empty    Condition = "empty"
	Current  Condition = "current"
	Outdated Condition = "outdated"
	Diverged Condition = "diverged" // no decision has chosen a copy, and the file times leave a doubt
	PerNode  Condition = "per-node" // a service keeps one on each of its nodes
	Missing  Condition = "missing"  // its data has vanished
	Imported Condition = "imported" // it was restored from an archive, and another copy is still the current one
	Remote   Condition = "remote"   // its files are on a server
)

// Conditions returns the condition of a volume on each node that has it. The first case that applies wins.
func Conditions(s *state.State, name string) map[model.NodeID]Condition {
	f := In(s)
	latest := f.latestCopies(name)
	isPerNode := f.spreadingService(name) != nil
	noCopyStandsOut := latest == nil && s.LastDecision(name) == 0 // neither a decision nor the file times choose one
	out := map[model.NodeID]Condition{}
	for _, c := range s.Shared().Copies(name) {
		isLatest := slices.Contains(latest, c)
		switch {
		case c.Lost(): // its data has vanished
			out[c.Node] = Missing
		case c.Remote:
			out[c.Node] = Remote
		case !c.MayHaveData() && !c.Writing: // it has no files, and no task is about to write some
			out[c.Node] = Empty
		case isPerNode && !f.hasFollowingWriter(c) && !f.isUnusedSinceReplaced(c): // it belongs to the replicas of its node
			out[c.Node] = PerNode
		case isLatest && !c.Current() && len(latest) > 1: // several copies may be the latest, and no decision has chosen one
			out[c.Node] = Diverged
		case isLatest, noCopyStandsOut && !c.Outdated: // a decision or the file times choose it, or nothing speaks against it
			out[c.Node] = Current
		case c.Imported:
			out[c.Node] = Imported
		case isWrittenByExtraReplica(c): // a replica has left its files there
			out[c.Node] = PerNode
		default:
			out[c.Node] = Outdated
		}
	}
	return out
}

// hasFollowingWriter reports whether c is current, and is written by a service that follows it instead of spreading it.
func (f Finder) hasFollowingWriter(c *model.VolumeCopy) bool {
	for sl := range f.state.Shared().SlotsOn(c) {
		if slices.Contains(sl.Writes, c.Name) && !f.state.Shared().Service(sl.Service).Spec.SpreadsVolumes() {
			return c.Current()
		}
	}
	return false
}
