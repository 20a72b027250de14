package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// This file compares what the nodes have reported about the source of a bind mount.

// bindSource returns the record of a path on a node, or one with model.BindUnknown. It must not be changed.
func (f Finder) bindSource(path string, node model.NodeID) *model.BindSource {
	id := model.BindSourceID(path, node)
	if s := f.state.Shared().Bind(id); s != nil {
		return s
	}
	return &model.BindSource{ID: id, Node: node, Path: path}
}

func exists(s *model.BindSource) bool { return s.State.Exists() }

func hasState(state model.BindState) func(*model.BindSource) bool {
	return func(s *model.BindSource) bool { return s.State == state }
}

func isOn(node model.NodeID) func(*model.BindSource) bool {
	return func(s *model.BindSource) bool { return s.Node == node }
}

// AwaitsBindReport reports whether a node is about to report a path for the first time.
func (f Finder) AwaitsBindReport(path string, n *model.Node) bool {
	_, isCurrent := f.state.BindSource(path, n.ID)
	canReport := n.Status.State == model.NodeReady && n.Description.FeatureLevel >= model.DataLevel && n.Original == nil
	return !isCurrent && canReport && f.state.IsBindPath(path)
}

// hasFilesOf reports whether a task loses nothing by going from the node of a source to another. Where a node cannot
// tell, it would.
func (f Finder) hasFilesOf(from *model.BindSource, node model.NodeID) bool {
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
func (b *Binds) isOnlyCopy(s *model.BindSource) bool {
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

// isOnSharedStorage reports whether another node sees the very folder of a source, and not a copy.
func (b *Binds) isOnSharedStorage(s *model.BindSource) bool {
	isSameFolder := func(o *model.BindSource) bool { return o.Node != s.Node && o.Storage == s.Storage }
	return s.Remote || (s.Storage != "" && slices.ContainsFunc(b.sourcesOf(s.Path), isSameFolder))
}

// lastChosen returns the source that a writer has used last, or nil. One that has been deleted does not count.
func lastChosen(sources []*model.BindSource) (last *model.BindSource) {
	for _, s := range sources {
		isLater := last == nil || s.Chosen.After(last.Chosen)
		if s.State != model.BindMissing && !s.Chosen.IsZero() && isLater {
			last = s
		}
	}
	return last
}
