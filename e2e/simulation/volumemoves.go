package simulation

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// move does the steps of `volume move`, and returns the managers' refusal. If faulty is set, it may fail after any
// step, or its manager may vanish.
func (s *schedule) move(name string, to *node, faulty bool) error {
	truth := s.group.truth()
	target, _ := truth.Node(to.id)
	begin, err := scheduler.PlanMove(truth, name, target, false, to.clock())
	from := s.byID[begin.From]
	if source, _ := truth.Volume(name, to.id); err == nil && source.MovesTo != "" {
		s.commits(state.EndMove{From: to.id, Generation: source.Move})
	}
	if err != nil || begin.From == begin.To || !s.connected(from) || !s.connected(to) || !s.commits(begin) {
		return err
	}
	s.note("move %s from %s to %s", begin.Volumes, from.name, to.name)
	s.run(s.between(4*time.Second, 12*time.Second))
	lucky := func() bool { return !faulty || s.rnd.IntN(6) != 0 }
	goesOn := func() bool { return s.connected(from) && s.connected(to) && lucky() }
	copied := s.group.truth().TasksOnVolumes(from.id, begin.Volumes) == nil
	for _, name := range begin.Volumes {
		source, exists := from.volumes.dirs[name]
		copied = copied && exists && goesOn() && !from.mounts(name) && !to.mounts(name)
		if copied {
			s.note("%s is copied", name)
			s.install(to, name, source.content, true)
		}
	}
	end := state.EndMove{From: begin.From, Generation: begin.Generation, Arrived: copied && goesOn()}
	if lucky() && s.commits(end) && end.Arrived {
		s.note("%s has arrived", begin.Volumes)
		for _, name := range begin.Volumes {
			s.model.moved(name, from, to)
			generation := dispatcher.NeedsOf(s.group.truth(), to.id, begin.Volumes).GetGenerations()[name]
			to.daemon.uses.Change(name, func(u *inventory.Use) { u.Generation = generation })
		}
		to.daemon.stepVolumes()
	}
	return nil
}

// install is the end of an import.
func (s *schedule) install(n *node, name string, content write, byMove bool) {
	n.volumes.create(name, content, n.clock())
	n.daemon.uses.Change(name, func(u *inventory.Use) {
		u.Replaced = true
		u.Moved = byMove
	})
	n.daemon.stepVolumes()
	s.run(s.between(0, time.Second/10))
}

// mounts reports whether a task of a node with a daemon uses a volume, or is about to.
func (n *node) mounts(name string) bool {
	named := func(m model.Mount) bool { return m.Source == name }
	for _, t := range n.daemon.set.Tasks {
		if !t.Status.State.Terminal() && slices.ContainsFunc(t.Spec.Mounts, named) {
			return true
		}
	}
	for _, l := range n.loads {
		if l.there() && slices.ContainsFunc(l.task.Spec.Mounts, named) {
			return true
		}
	}
	return false
}

// commits reports whether the managers have taken a command.
func (s *schedule) commits(c state.Command) bool {
	if s.group.leader == nil {
		return false
	}
	defer s.group.catchUp()
	return s.group.commit([]state.Command{c})[0].Err == nil
}

// cancelMoves ends the moves whose managers have vanished.
func (s *schedule) cancelMoves() {
	for c := range s.group.truth().Shared().Volumes() {
		if c.MovesTo != "" {
			s.group.commit([]state.Command{state.EndMove{From: c.Node, Generation: c.Move}})
		}
	}
}
