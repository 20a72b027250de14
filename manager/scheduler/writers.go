package scheduler

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/model"
)

// holdForOtherWriter lets a task wait while another writer excludes it from a remote volume, which is one on a server
// such as NFS. It reports whether the task waits. Nodes decide the same for their local volumes, but do not see each
// other's tasks.
func (p *planner) holdForOtherWriter(t *model.Task) bool {
	if !writers.OnServer(t.Spec) {
		return false
	}
	next := p.remoteWriter(t)
	// A conflict needs a volume that allows only one writer. Either the task has such a volume, or the other service
	// declares one exclusive.
	hasSingleWriterVolume := slices.ContainsFunc(next.Writes, writers.Write.Strict)
	var placed []writers.Writer
	for s := range p.view.Services() {
		// During an update, some of its tasks still have the previous spec.
		declaresExclusive := writers.Declares(s.Spec.Task) || (s.Previous != nil && writers.Declares(s.Previous.Task))
		if !hasSingleWriterVolume && !declaresExclusive {
			continue
		}
		for o := range p.view.TasksByService(s.ID) {
			mayRun := o.Status.State >= model.TaskAssigned && !o.Status.State.Terminal()
			if mayRun && writers.OnServer(o.Spec) && !p.isSequencedAfter(t, o) {
				placed = append(placed, p.remoteWriter(o))
			}
		}
	}
	conflict := writers.Check(next, placed)
	if conflict != nil {
		p.recordReason(t, conflict.Err())
	}
	return conflict != nil
}

// isSequencedAfter reports whether earlier is a task of t's slot, and the orchestrator already decides when t may start
// after it. It does so for a task that it holds back in DesireReady, and for the successor of a task whose node is
// down.
func (p *planner) isSequencedAfter(t, earlier *model.Task) bool {
	sameSlot := t.Service == earlier.Service && t.ShortName() == earlier.ShortName() // a short name is SERVICE.SLOT
	return sameSlot && (t.Desired == model.DesireReady || p.view.Lost(earlier))
}

// remoteWriter returns a task as a writer, with only its writes to volumes on servers.
func (p *planner) remoteWriter(t *model.Task) writers.Writer {
	spec := t.SpecOn(*cmp.Or(p.view.Node(t.Node), &model.Node{})) // the task may have no node yet
	// The data directory of PostgreSQL allows only one writer. Managers have no images, so they guess it from the spec.
	writes := writers.Of(spec, writers.Presumed(spec).PostgresDir())
	return writers.Writer{Task: *t, Writes: slices.DeleteFunc(writes, func(w writers.Write) bool { return !w.Remote })}
}
