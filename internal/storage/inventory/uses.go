package inventory

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Use is what has happened to a volume since the last step.
type Use struct {
	Service    string // one that needs it
	Kind       Kind
	Generation uint64           // of the main branch, from a task or from managers of feature level 5
	Record     model.VolumeCopy // from the managers
	// Writer is a slot or sandbox that may have written to it from Since on. Ended is set if none does any more.
	Writer   string
	Since    time.Time
	Ended    bool
	Deleted  bool // a directory of its name is a new volume
	Replaced bool // an import has given it other files
	Moved    bool // that import is part of a move
	Recheck  bool // its task has ended, and the managers wait for its report
	Renewed  bool // the dumps of a Superseded copy have been deleted
	holds    int  // the commands that are deleting or replacing its directory
}

// Delete records that a user has deleted the volume.
func (u *Use) Delete() {
	*u = Use{Kind: u.Kind, Writer: u.Writer, Since: u.Since, Ended: u.Ended, Deleted: true, holds: u.holds}
}

// Uses collects the uses of volumes between two steps, so that no short task is missed.
type Uses struct {
	tasks map[model.TaskID]model.Task
	uses  map[string]Use
}

// Follow takes the node's tasks and sandboxes before they start. A workload that is no longer among them counts while
// it runs. Follow reports whether a step is needed.
func (s *Uses) Follow(all map[model.TaskID]model.Task, runs func(model.TaskID) bool, now time.Time) bool {
	active := map[model.TaskID]model.Task{}
	for id, t := range all {
		if st := t.Status.State; t.Spec.LocalVolumes() != nil && st >= model.TaskAssigned && !st.Terminal() {
			active[id] = t
		}
	}
	for id, t := range s.tasks {
		if _, still := active[id]; !still && runs(id) {
			active[id] = t
		}
	}
	same := func(a, b model.Task) bool { return a.Status.State == b.Status.State }
	if maps.EqualFunc(s.tasks, active, same) {
		return false
	}
	s.tasks = active
	for name, u := range s.uses {
		u.Ended = u.Writer != ""
		s.uses[name] = u
	}
	for _, t := range slices.SortedFunc(maps.Values(active), lastingLast) {
		for _, m := range t.Spec.Mounts {
			if !t.Standalone() && (model.TaskSpec{Mounts: []model.Mount{m}}).LocalVolumes() != nil {
				s.Change(m.Source, func(u *Use) { u.Kind = max(u.Kind, kindOf(m)) })
			}
		}
		for _, v := range t.Spec.LocalVolumes() {
			s.Change(v.Name, func(u *Use) {
				if !t.Standalone() {
					u.Service = t.ServiceName
				}
				if v.Writes {
					u.Writer, u.Since, u.Ended = t.ShortName(), cmp.Or(u.Since, now), false
					u.Generation = max(u.Generation, t.Generations[v.Name])
				}
			})
		}
	}
	return true
}

// lastingLast orders tasks so that a service's oldest one is named as the writer, and not a job or a sandbox beside it.
func lastingLast(a, b model.Task) int {
	return cmp.Or(cmp.Compare(len(a.Service), len(b.Service)), cmp.Compare(b.Meta.Created, a.Meta.Created),
		cmp.Compare(a.ID, b.ID))
}

// Change changes the use of a volume for the next step.
func (s *Uses) Change(name string, change func(*Use)) {
	if model.ValidateVolumeName(name) != nil { // a template may give any text
		return
	}
	if s.uses == nil {
		s.uses = map[string]Use{}
	}
	u := s.uses[name]
	change(&u)
	s.uses[name] = u
}

// Take returns the uses for a step, and keeps only those of the present writers and of held volumes.
func (s *Uses) Take() map[string]Use {
	taken := s.uses
	s.uses = map[string]Use{}
	for name, u := range taken {
		if u.holds > 0 {
			s.uses[name] = u
		} else if u.Writer != "" && !u.Ended {
			u.Deleted = false
			u.Replaced = false
			u.Moved = false
			u.Recheck = false
			u.Renewed = false
			s.uses[name] = u
		}
	}
	return taken
}
