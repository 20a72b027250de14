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

func (d *driver) moveVolume() {
	_ = d.move(d.someVolume()+pick(d, "slot", "", "", "1"), d.pickNode(), true) // many are refused
}

// move does the steps of `volume move`, and returns the managers' refusal. If faulty is set, it may fail after any
// step, or its manager may vanish.
func (d *driver) move(name string, to *node, faulty bool) error {
	truth := d.truth()
	target, _ := truth.Node(to.id)
	begin, err := scheduler.PlanMove(truth, name, target, false, to.clock())
	from := d.byID[begin.From]
	if source, _ := truth.Volume(name, to.id); err == nil && source.MovesTo != "" {
		d.commits(state.EndMove{From: to.id, Generation: source.Move})
	}
	if err != nil || begin.From == begin.To || !d.connected(from) || !d.connected(to) || !d.commits(begin) {
		return err
	}
	d.data.hasInterventions = true
	d.note("  move %s from %s to %s", begin.Volumes, from.name, to.name)
	d.run(d.between(4*time.Second, 12*time.Second))
	lucky := func() bool { return !faulty || !d.flag("fails", 6) }
	goesOn := func() bool { return d.connected(from) && d.connected(to) && lucky() }
	copied := d.truth().TasksOnVolumes(from.id, begin.Volumes) == nil
	for _, name := range begin.Volumes {
		source, exists := from.volumes.dirs[name]
		copied = copied && exists && goesOn() && !from.mounts(name) && !to.mounts(name)
		if copied {
			d.note("  %s is copied", name)
			d.install(to, name, source.content, true)
		}
	}
	end := state.EndMove{From: begin.From, Generation: begin.Generation, Arrived: copied && goesOn()}
	if lucky() && d.commits(end) && end.Arrived {
		d.note("  %s has arrived", begin.Volumes)
		for _, name := range begin.Volumes {
			if source, _ := d.truth().Volume(name, from.id); source.MovesTo != "" { // cancelMoves would hide that
				d.fail("%s has arrived on %s, and is still being moved from %s", name, to.name, from.name)
			}
			d.model.moved(name, from, to)
			generation := dispatcher.NeedsOf(d.truth(), to.id, begin.Volumes).GetGenerations()[name]
			if to.daemon != nil {
				to.daemon.uses.Change(name, func(u *inventory.Use) { u.Generation = generation })
				to.daemon.stepVolumes()
			}
		}
	}
	return nil
}

// install is the end of an import.
func (d *driver) install(n *node, name string, content write, byMove bool) {
	n.volumes.create(name, content, n.clock())
	n.daemon.uses.Change(name, func(u *inventory.Use) {
		u.Replaced = true
		u.Moved = byMove
	})
	n.daemon.stepVolumes()
	d.run(d.between(0, time.Second/10))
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
func (d *driver) commits(c state.Command) bool {
	return d.leader() != nil && d.propose(c)
}

// cancelMoves ends the moves whose managers have vanished.
func (d *driver) cancelMoves() {
	for c := range d.truth().Shared().Volumes() {
		if c.MovesTo != "" {
			d.propose(state.EndMove{From: c.Node, Generation: c.Move})
		}
	}
}
