package orchestrator

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// followData acts on the nodes' reports about the files in a service's mounts. It precedes all other planning of the
// service, which asks the tasks whether they wait for their node.
func (s *servicePlanner) followData() {
	if s.Spec.Mode != model.Replicated || s.Removing || s.draft.View().Level() < model.DataLevel {
		return
	}
	var tasks []*model.Task
	for t := range s.view.TasksByService(s.ID) {
		if len(t.Spec.Mounts) > 0 && t.Status.State >= model.TaskAssigned && !t.Status.State.Terminal() {
			tasks = append(tasks, t)
		}
	}
	if tasks == nil {
		return
	}
	s.tieTasks(tasks)
	s.followWriters(tasks)
	s.Service, _ = s.draft.View().Service(s.ID)
	s.readAt = s.draft.View().Revision()
}

// tieTasks brings Task.Tied and Task.Untied up to date.
func (s *servicePlanner) tieTasks(tasks []*model.Task) {
	decider := volumeplacement.TieDecider{Finder: volumeplacement.In(s.draft.View())}
	for _, t := range tasks {
		if binds.Watched(t.Spec) != nil { // the other nodes and services decide whether those hold it
			s.planAgainOn(agenda.Nodes)
		}
		tied, untied := decider.Tie(t)
		if tied != t.Tied || untied != t.Untied {
			s.draft.Do(state.TieTask{Task: t.ID, Tied: tied, Untied: untied})
		}
	}
}

// followWriters replaces the tasks that read a folder whose writer has gone to another node.
func (s *servicePlanner) followWriters(tasks []*model.Task) {
	finder := volumeplacement.In(s.draft.View())
	move := state.RebalanceService{ID: s.ID, Message: "following the service that writes to its bind mount"}
	mustMove := map[model.NodeID]bool{}
	for _, t := range tasks {
		if !t.Wanted() || t.Displaced || t.Owner != "" || t.Status.State != model.TaskRunning {
			continue
		}
		if _, known := mustMove[t.Node]; !known {
			since, left := finder.LeftByWriter(t)
			mustMove[t.Node] = left && s.hasElapsed(since, volumeplacement.SettleTime)
		}
		if mustMove[t.Node] {
			move.Tasks = append(move.Tasks, t.ID)
		}
	}
	if move.Tasks != nil {
		s.draft.Do(move)
	}
}

// hasRelativeBinds reports whether a node may have the sources that a global service needs. One that was written for a
// single machine runs only where they are.
func (s *servicePlanner) hasRelativeBinds(n *model.Node) bool {
	if !binds.Relative(s.Spec) || s.draft.View().Level() < model.DataLevel {
		return true
	}
	return !slices.ContainsFunc(binds.Watched(s.Spec.Task), func(m model.Mount) bool {
		there, _ := s.draft.View().BindSource(m.Source, n.ID)
		isUnheard := volumeplacement.In(s.draft.View()).AwaitsBindReport(m.Source, n)
		return !m.CreateSource && (there.State == model.BindMissing || isUnheard)
	})
}
