package manager

import (
	"cmp"
	"context"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A stored cluster below version.MinLevel rises to it by a log entry, so that all managers convert their state at the
// same index. Reads, proposals and the leader's work wait for that entry, and so need no rules for the levels below.

// isBelowMinLevel reports whether View has a cluster of an older release. That is also so during the replay of a log
// that began with one.
func (m *Manager) isBelowMinLevel() bool {
	view := m.View()
	_, exists := view.Cluster()
	return exists && view.Level() < version.MinLevel
}

// raiseToMinLevel proposes that entry. If several callers do, all entries but the first change nothing.
func (m *Manager) raiseToMinLevel(ctx context.Context, node *raftnode.Node) error {
	raise := []state.Command{state.RaiseLevel{Level: version.MinLevel}}
	results, _, err := m.proposeAll(ctx, node, caller{actor: "leader"}, nil, raise)
	if err == nil && results[0].Changed {
		m.log.Info("raised the feature level of the stored cluster", "feature-level", version.MinLevel)
	}
	return err
}

// awaitMinLevel waits until the cluster exists, and has at least version.MinLevel. It returns false if ctx ends first.
func (m *Manager) awaitMinLevel(ctx context.Context) bool {
	for ctx.Err() == nil {
		changed := m.Changed()
		if m.isBelowMinLevel() {
			_ = m.Linearize(ctx) // it raises the level; after a failure, the loop tries again
		}
		if m.View().Level() >= version.MinLevel {
			return true
		}
		wait(ctx, changed, planRetry)
	}
	return false
}

// RefusedManager returns the refusal of a member of the group whose version is too old, or nil.
func (m *Manager) RefusedManager() error {
	for _, p := range m.Raft().Members {
		id := model.NodeID(p.NodeID)
		if known := m.levels.get(id).known; known != 0 && known < version.MinLevel {
			return version.CheckDaemon(m.describeNode(id), known)
		}
	}
	return nil
}

// describeNode returns the words for a node in a refusal.
func (m *Manager) describeNode(id model.NodeID) string {
	n, _ := m.View().Node(id)
	return "node " + cmp.Or(n.Name(), string(id))
}
