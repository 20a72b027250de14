// Package managertest has a manager without raft and nodes, for tests of its clients.
package managertest

import (
	"context"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Manager is a controlapi.Backend. Its planners run after each change.
type Manager struct {
	controlapi.Backend // the methods that need nodes are missing

	mu sync.Mutex
	s  *state.State
}

// New returns the manager of a new cluster.
func New(spec model.ClusterSpec, level uint32) *Manager {
	m := &Manager{s: state.New()}
	cluster := model.Cluster{ID: model.ClusterID(model.NewID()), Spec: spec}
	m.Apply(state.CreateCluster{Cluster: cluster}, state.RaiseLevel{Level: level})
	return m
}

func (m *Manager) Linearize(context.Context) error { return nil }

func (m *Manager) Leaderless() time.Duration { return 0 }

func (m *Manager) Raft() raftnode.Status { return raftnode.Status{} }

func (m *Manager) View() *state.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.s
}

func (m *Manager) Propose(_ context.Context, _ string, cmds ...state.Command) ([]state.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	results := m.apply(cmds)
	m.apply(planner.Plan(m.s, time.Now()))
	return results, nil
}

// Apply changes the state without the planners.
func (m *Manager) Apply(cmds ...state.Command) []state.Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.apply(cmds)
}

func (m *Manager) apply(cmds []state.Command) []state.Result {
	results := make([]state.Result, len(cmds))
	for i, cmd := range cmds {
		m.s, results[i], _ = state.Apply(m.s, cmd, state.Meta{At: time.Now()})
	}
	return results
}
