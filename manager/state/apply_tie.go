package state

import (
	"iter"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// A spec does not tell whether a bind mount is on a node's own disk or on a server. The node of a task reports that,
// and the slot keeps it for the next tasks. That report needs model.LocalBindsLevel, so no older entry ties a task. At
// that level, it alone sets Task.Tied. From model.DataLevel on, the orchestrator does, because it also knows the files.

func (c TieTask) apply(x *tx) *Rejection {
	t, r := x.task(c.Task)
	if r == nil && (t.Tied != c.Tied || t.Untied != c.Untied) {
		t.Tied = c.Tied
		t.Untied = c.Untied
		put(x, t)
	}
	return r
}

// writableBinds returns the sources of the bind mounts that a task may change.
func writableBinds(t model.TaskSpec) (sources []string) {
	for _, m := range t.Mounts {
		if m.Type == model.MountBind && !m.ReadOnly {
			sources = append(sources, m.Source)
		}
	}
	return sources
}

// TiedBySlot returns the value of Task.Tied below model.DataLevel, and false from there on. The task need not exist yet.
func (s *State) TiedBySlot(t *model.Task) bool {
	loss := t.Spec.NodeLoss
	userHasDecided := loss.Action != model.NodeLossDefault && !loss.Implied
	sources := writableBinds(t.Spec)
	if sources == nil || userHasDecided || s.Level() >= model.DataLevel {
		return false
	}
	sl, _ := s.Slot(t.Service, t.Slot)
	v, _ := s.Service(t.Service)
	isLocal := func(source string) bool { return slices.Contains(sl.LocalBinds, source) }
	return slices.ContainsFunc(sources, isLocal) && !binds.Shared(v.Spec)
}

// recordLocalBinds stores in a slot what the node of its task has reported about the bind mounts.
func (x *tx) recordLocalBinds(t model.Task) {
	sl, _ := x.s.Slot(t.Service, t.Slot)
	var sources []string
	if t.Status.LocalBinds {
		sources = writableBinds(t.Spec)
	}
	// The node looks at the sources only if the task has started.
	hasLooked := t.Status.LocalBinds || t.Status.State == model.TaskRunning
	if sl.Node != t.Node || !hasLooked || slices.Equal(sources, sl.LocalBinds) {
		return
	}
	sl.LocalBinds = sources
	put(x, sl)
	x.tieTasks(x.s.TasksBySlot(t.Service, t.Slot))
}

// tieTasks brings Task.Tied up to date, below model.DataLevel.
func (x *tx) tieTasks(tasks iter.Seq[model.Task]) {
	if x.s.Level() >= model.DataLevel {
		return
	}
	for _, t := range slices.Collect(tasks) {
		if tied := x.s.TiedBySlot(&t); tied != t.Tied {
			t.Tied = tied
			put(x, t)
		}
	}
}
