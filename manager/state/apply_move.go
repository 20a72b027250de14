package state

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// The move of a volume to another node is recorded in the source copy, which stays the current one until EndMove. So an
// interrupted move loses nothing, and the next attempt copies everything again.
//
// A copy is the volume of one name on one node. A decision makes one copy the current one. Its number is called a
// generation, and the highest wins: see apply_decision.go. Each attempt to move has a generation, too. The source keeps
// it in Move, and the new copy gets it on arrival.
//
// Decisions exist from model.DecisionLevel on, which State.Decides tests. Below that level, a move sets the
// generations of the copies itself.

func (c BeginMove) apply(x *tx) *Rejection {
	for _, id := range []model.NodeID{c.From, c.To} {
		if _, r := x.node(id); r != nil {
			return r
		}
	}
	for _, name := range c.Volumes {
		v, known := x.s.Volume(name, c.From)
		overtaken := c.Generation <= max(v.Move, v.Generation) // by a later attempt or decision
		if !known || v.Outdated || c.From == c.To || overtaken {
			return reject(FailedPrecondition, "volume %s has changed meanwhile: try again", name)
		}
	}
	for _, name := range c.Volumes {
		if v, _ := x.s.Volume(name, c.From); x.s.Decides() && !v.Recorded() {
			// No decision about the source is Recorded yet. Make it current now, one generation below the move.
			x.makeCurrent(name, c.From, mainBranch, c.Generation-1)
		}
		v, _ := x.s.Volume(name, c.From)
		// A failed attempt leaves a copy with fresh file times behind. The source needs a generation to win over that
		// copy, so it gets at least 1. This only matters without decisions, because makeCurrent has otherwise set one.
		v.MovesTo, v.Move, v.Generation = c.To, c.Generation, max(v.Generation, 1)
		x.putVolume(v)
	}
	for _, t := range x.s.TasksOnVolumes(c.From, c.Volumes) {
		if t.Wanted() {
			SetDesired{Task: t.ID, Desired: model.DesireDraining, Reason: "volume moved"}.apply(x)
		}
	}
	return nil
}

func (c EndMove) apply(x *tx) *Rejection {
	var names []string
	var to model.NodeID
	for v := range x.s.Shared().VolumesByNode(c.From) {
		if v.Move == c.Generation && v.MovesTo != "" {
			names, to = append(names, v.Name), v.MovesTo
		}
	}
	if names == nil {
		return reject(FailedPrecondition, "another command has ended the move, or taken it over")
	}
	if _, r := x.node(to); r != nil && c.Arrived {
		return r
	}
	if c.Arrived && x.s.Decides() {
		c.recordArrival(x, names, to)
		return nil
	}
	// Two cases remain, and both clear the move in the source. If the move was given up, that is all. If the volumes have
	// arrived in a cluster without decisions, the new copies and the slots are updated here, too.
	for _, name := range names {
		source, _ := x.s.Volume(name, c.From)
		source.MovesTo, source.Move = "", 0
		if c.Arrived {
			v, _ := x.s.Volume(name, to)
			v.Missing = false
			v.HasData = source.MayHaveData()
			v.Generation = c.Generation
			v.Outdated = false
			if v.Written.Before(source.Written) { // the node has not reported it yet
				v.Written = source.Written
			}
			x.putVolume(v)
			source.Outdated = true
		}
		x.putVolume(source)
	}
	if c.Arrived {
		for _, sl := range x.s.SlotsOnVolumes(c.From, names) {
			sl.Node = to
			x.putSlot(sl)
		}
	}
	return nil
}

// recordArrival makes the new copies the current ones. Their node may not have reported them yet.
func (c EndMove) recordArrival(x *tx, names []string, to model.NodeID) {
	for _, name := range names {
		source, _ := x.s.Volume(name, c.From)
		v, _ := x.s.Volume(name, to)
		v.Missing = false
		v.HasData = source.MayHaveData()
		x.putVolume(withoutLoss(v)) // any earlier loss of data on that node no longer matters
		// The new copy takes the source's place, and must win even over a decision that was made during the move.
		x.makeCurrent(name, to, source.Branch, max(c.Generation, x.s.LastDecision(name)+1))
	}
	for _, sl := range x.s.MovingSlots(c.From, names) { // those on the volumes, with their sidecars and owners
		x.moveSlot(sl, to, names)
		x.rebindService(sl.Service, c.From, to) // a service with bind mounts may be constrained to the node
	}
}

// SlotsOnVolumes returns the slots that use any of the named volumes on a node, by id.
func (s *State) SlotsOnVolumes(node model.NodeID, names []string) (slots []model.Slot) {
	for _, name := range names {
		for sl := range s.Shared().SlotsOn(&model.VolumeCopy{ID: model.VolumeCopyID(name, node)}) {
			slots = append(slots, *sl)
		}
	}
	slices.SortFunc(slots, func(a, b model.Slot) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(slots, func(a, b model.Slot) bool { return a.ID == b.ID })
}

// TasksOnVolumes returns the tasks that mount any of the named volumes on a node, and may be running.
func (s *State) TasksOnVolumes(node model.NodeID, names []string) (tasks []model.Task) {
	named := func(u model.VolumeUse) bool { return slices.Contains(names, u.Name) }
	mayBeNamed := func(m model.Mount) bool { return slices.Contains(names, m.Source) || strings.Contains(m.Source, "{{") }
	for t := range s.Shared().TasksByNode(node) {
		if t.Status.State.Terminal() || !slices.ContainsFunc(t.Spec.Mounts, mayBeNamed) { // volumesOf is costly
			continue
		}
		if uses, _ := s.volumesOf(*t); slices.ContainsFunc(uses, named) {
			tasks = append(tasks, *t)
		}
	}
	return tasks
}

// Moves reports whether a copy is being moved. The removal of either node ends a move.
func (s *State) Moves(c *model.VolumeCopy) bool {
	return c.MovesTo != "" && s.nodes.has(string(c.MovesTo)) && s.nodes.has(string(c.Node))
}

// CheckMoves returns an error if a volume of a task is being moved from or to a node.
func (s *State) CheckMoves(t model.Task, n model.Node) error {
	// The names of the volumes may be templates that depend on the node.
	t.Node = n.ID
	uses, _ := s.volumesOf(t)
	for _, u := range uses {
		for _, c := range s.Shared().Copies(u.Name) {
			if s.Moves(c) && (c.Node == n.ID || c.MovesTo == n.ID) {
				to, _ := s.Node(c.MovesTo)
				from, _ := s.Node(c.Node)
				command := "`swarmnet volume move " + c.Name + " "
				cause := model.Cause{Code: model.CauseVolumeMoves, Advice: "if that was interrupted, run " +
					command + to.Name() + "`, or cancel it with " + command + from.Name() + "`"}
				return cause.Errorf("volume %s is being moved to %s: %s", c.Name, to.Name(), cause.Advice)
			}
		}
	}
	return nil
}
