package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// This file compares what the nodes have reported about the source of a bind mount.

func (f Finder) bindSource(path string, node model.NodeID) model.BindSource {
	s, _ := f.state.BindSource(path, node)
	return s
}

func exists(s model.BindSource) bool { return s.State.Exists() }

func isOn(node model.NodeID) func(model.BindSource) bool {
	return func(s model.BindSource) bool { return s.Node == node }
}

// AwaitsBindReport reports whether a node is about to report a path for the first time.
func (f Finder) AwaitsBindReport(path string, n *model.Node) bool {
	_, isCurrent := f.state.BindSource(path, n.ID)
	canReport := n.Status.State == model.NodeReady && n.Description.FeatureLevel >= model.DataLevel && n.Original == nil
	return !isCurrent && canReport && f.state.IsBindPath(path)
}

// hasFilesOf reports whether a task loses nothing by going from the node of a source to another. Where a node cannot
// tell, it would.
func (f Finder) hasFilesOf(from model.BindSource, node model.NodeID) bool {
	to := f.bindSource(from.Path, node)
	switch {
	case from.Node == node, from.State == model.BindSpecial, from.Storage != "" && from.Storage == to.Storage:
		return true
	case from.Remote:
		// A node that is too old to report has the share, as far as anybody knows.
		n := f.state.Shared().Node(node)
		isOld := n != nil && n.Description.FeatureLevel < model.DataLevel
		return (to.Remote && exists(to)) || isOld
	case from.State == model.BindEmpty:
		return to.LeftFor == "" || to.State != model.BindFilled // a user has left those files behind
	}
	return from.Digest != "" && from.Digest == to.Digest
}

// isOnlyCopy reports whether a source has files that no other node could give to the task now.
func (b *Binds) isOnlyCopy(s model.BindSource) bool {
	if s.State == model.BindEmpty || (s.Remote && s.State != model.BindUnmounted) {
		return false
	}
	return !slices.ContainsFunc(b.eligible, func(n *model.Node) bool {
		return n.ID != s.Node && takesTasks(n) && b.task.hasFilesOf(s, n.ID)
	})
}

func takesTasks(n *model.Node) bool {
	return n != nil && n.Status.State == model.NodeReady && n.Spec.Availability == model.AvailabilityActive &&
		n.Status.Stopping != model.StopsHost
}

// lastChosen returns the source that a writer has used last, unless it has been deleted since.
func lastChosen(sources []model.BindSource) (last model.BindSource, found bool) {
	for _, s := range sources {
		if s.State != model.BindMissing && s.Chosen.After(last.Chosen) {
			last = s
			found = true
		}
	}
	return last, found
}
