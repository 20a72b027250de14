package simulation

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// sendBindPaths lets a node report the sources of new bind mounts. All simulated nodes have them on one share.
func (m *manager) sendBindPaths(ss *served) {
	ss.binds.Node, ss.binds.Epoch = ss.feed.Node, ss.feed.Epoch
	watch, cmds := ss.binds.Watch(m.view)
	var reports []model.BindReport
	for _, path := range slices.Sorted(maps.Keys(watch.GetPaths())) {
		reports = append(reports, model.BindReport{Path: path, State: model.BindFilled, Remote: true})
	}
	if cmds = append(cmds, ss.binds.Take(m.view, reports)...); cmds != nil {
		ss.pending = append(ss.pending, cmds...)
		m.commitReports(ss)
	}
}
