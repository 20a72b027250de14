package volumeplacement

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
)

// A write (writers.Write) is a writable mount, with the place that it changes: a path in a store, such as a volume or a
// server. It is remote if all nodes reach the same files. This file warns if two tasks write to the same place.
//
// Two kinds of write are strict, and make a second writer wait: a volume that the spec declares exclusive, and the data
// directory of PostgreSQL. writers.Declares tests a spec for the first kind only.

const (
	// maxWriterNotes limits the notes about one service.
	maxWriterNotes = 5
	// comparedSlots is the number of a service's first slots whose volumes are compared, if they have placeholders.
	comparedSlots = 16
)

// These label the imaginary tasks and nodes of sampleWrites. Comparing their writes shows whether a placeholder gives
// each task or node its own volume.
const (
	firstTask, laterTask = "first", "later"
	thisNode, otherNode  = "here", "there"
)

// allowsOnlyOneWriter reports whether a second task with the very same write would have to wait for the first.
func allowsOnlyOneWriter(w writers.Write) bool { return w.Excludes(w) != "" }

// WriterNote is a warning about a second writer of a volume: what was found, and how to fix it.
type WriterNote struct{ Found, Fix string }

// Writers knows which services write to which volumes.
type Writers struct {
	state   *state.State
	byStore map[string][]serviceWrite
}

// serviceWrite is a write that a task of a service would have.
type serviceWrite struct {
	writers.Write
	service *model.Service
}

// WritersIn returns the writers of a state.
func WritersIn(s *state.State) Writers {
	return someWritersIn(s, func(*model.Service) bool { return true })
}

// someWritersIn is WritersIn for only the services that include accepts.
func someWritersIn(s *state.State, include func(*model.Service) bool) Writers {
	all := Writers{state: s, byStore: map[string][]serviceWrite{}}
	for service := range s.Shared().Services() {
		if len(service.Spec.Task.Mounts) > 0 && include(service) && all.Active(service) {
			for _, w := range serviceWrites(service) {
				all.byStore[w.Store] = append(all.byStore[w.Store], serviceWrite{w, service})
			}
		}
	}
	return all
}

// WriterWarnings returns the Notes of a service for the command that has changed it.
func WriterWarnings(s *state.State, service *model.Service) (out []string) {
	if len(service.Spec.Task.Mounts) == 0 {
		return nil
	}
	// Each request of a deploy comes here, so it must not compute the writes of the whole stack.
	hasStrictWrite := slices.ContainsFunc(serviceWrites(service), writers.Write.Strict)
	mayConflict := func(o *model.Service) bool {
		// Services of one stack share volumes on purpose. They matter only if this one has a strict write, or the other
		// declares a volume exclusive.
		return hasStrictWrite || !sameStack(service, o) || writers.Declares(o.Spec.Task)
	}
	for _, note := range someWritersIn(s, mayConflict).Notes(service) {
		out = append(out, note.Found+": "+note.Fix)
	}
	return out
}

// Active reports whether a service has tasks, or will get some. A job that has ended has none. A job of `service run`
// does not count, because it shares the volumes of its service on purpose.
func (all Writers) Active(s *model.Service) bool {
	if s.Spec.IsRun() {
		return false
	}
	if !s.Spec.Mode.IsJob() {
		return !s.Removing
	}
	for t := range all.state.Shared().TasksByService(s.ID) {
		if t.Wanted() {
			return true
		}
	}
	return false
}

// Excluding returns a service whose tasks would keep those of s waiting as second writers, and the reason. It returns
// nil if there is none. s is a job of `service run`, which is not Active, and so never finds itself.
func (all Writers) Excluding(s *model.Service) (*model.Service, string) {
	for _, w := range serviceWrites(s) {
		for _, o := range all.byStore[w.Store] {
			mayMeet := (w.Remote && o.Remote) || all.countCommonNodes(s, o.service) > 0
			if reason := o.Excludes(w); reason != "" && mayMeet {
				return o.service, reason
			}
		}
	}
	return nil, ""
}

// Notes returns the warnings about second writers of a service's volumes.
func (all Writers) Notes(s *model.Service) (out []WriterNote) {
	add := func(note WriterNote) {
		if note.Found != "" && len(out) < maxWriterNotes && !slices.Contains(out, note) {
			out = append(out, note)
		}
	}
	for _, w := range serviceWrites(s) {
		add(all.otherServiceNote(s, w))
		add(all.otherReplicaNote(s, w))
		add(startFirstNote(s, w))
		add(unfencedNote(s, w))
	}
	return out
}

// otherServiceNote warns if another service may write to the same data. Services of one stack are taken to share it on
// purpose, unless one write excludes the other.
func (all Writers) otherServiceNote(s *model.Service, w writers.Write) WriterNote {
	for _, o := range all.byStore[w.Store] {
		if o.service.ID == s.ID || !writeSameData(o.Write, w) {
			continue
		}
		onPurpose := sameStack(s, o.service)
		if onPurpose && o.Excludes(w) == "" {
			continue
		}
		if (w.Remote && o.Remote) || all.countCommonNodes(s, o.service) > 0 {
			found := fmt.Sprintf("services %s and %s both write to %s", s.Spec.Name, o.service.Spec.Name, w)
			return writerNote(found, o.Write, w, "give each its own volume, or mount it read-only in one")
		}
	}
	return WriterNote{}
}

func sameStack(a, b *model.Service) bool {
	stack := a.Spec.Labels[dnsnames.LabelStack]
	return stack != "" && stack == b.Spec.Labels[dnsnames.LabelStack]
}

// otherReplicaNote warns if several tasks of the service may write to the same data.
func (all Writers) otherReplicaNote(s *model.Service, w writers.Write) WriterNote {
	several := s.Spec.Replicas > 1 && s.Spec.MaxConcurrent != 1 // a job may run its tasks one at a time
	if s.Spec.Mode.PerNode() {
		several = w.Remote && all.countCommonNodes(s, s) > 1
	}
	switch {
	case !several || !slotWritesTo(s, 1, w) || !slotWritesTo(s, 2, w): // slots 1 and 2 may each have their own
		return WriterNote{}
	case w.Remote && !allowsOnlyOneWriter(w): // that is the purpose of shared storage
		return WriterNote{}
	case w.Remote:
		found := fmt.Sprintf("all tasks of %s write to %s", s.Spec.Name, w)
		return writerNote(found, w, w, "run only one, or give each its own directory")
	case s.Spec.Task.Placement.MaxPerNode == 1: // no two replicas share a node
		return WriterNote{}
	case !allowsOnlyOneWriter(w) && (all.isKeptOnOneNode(s) || wantsPerNodeVolumes(s.Spec)): // it is intended
		return WriterNote{}
	}
	found := fmt.Sprintf("replicas of %s on the same node all write to %s", s.Spec.Name, w)
	return writerNote(found, w, w, "run only one, or put {{.Task.Slot}} into the volume's name")
}

// isKeptOnOneNode reports whether constraints keep the replicas of a service on one node, where they share its volumes.
// Constraints that match no node count too, because that node may have been removed.
func (all Writers) isKeptOnOneNode(s *model.Service) bool {
	return len(s.Spec.Task.Placement.Constraints) > 0 && all.countCommonNodes(s, s) <= 1
}

func writerNote(found string, first, second writers.Write, fix string) WriterNote {
	if reason := first.Excludes(second); reason != "" {
		return WriterNote{found + "; only one runs at a time, because " + reason, fix}
	}
	return WriterNote{found, "unless the programs allow that, " + fix}
}

// startFirstNote warns if a start-first update would give the data two writers, or cannot overlap its tasks.
func startFirstNote(s *model.Service, w writers.Write) WriterNote {
	asked := s.Spec.Update.Order == model.StartFirst || s.Spec.Rollback.Order == model.StartFirst
	// With kept addresses or host-mode ports, an update is always stop-first.
	possible := !s.Spec.KeepsAddresses() && len(model.HostPorts(s.Spec.Ports)) == 0
	isScratch := w.Mount.Anonymous() && w.Mount.Scratch() && !w.Strict()
	if !asked || !possible || isScratch || !slotWritesTo(s, 1, w) {
		return WriterNote{}
	}
	if reason := w.Excludes(w); reason != "" {
		found := fmt.Sprintf("start-first cannot overlap the tasks of %s, because %s", s.Spec.Name, reason)
		return WriterNote{found, "use stop-first"}
	}
	return WriterNote{
		Found: fmt.Sprintf("with start-first, two tasks of %s write to %s at the same time", s.Spec.Name, w),
		Fix:   "use stop-first, unless the program allows that",
	}
}

// unfencedNote warns of a remote volume that allows only one writer, if a task on a node that is cut off and its
// replacement could both write to it.
func unfencedNote(s *model.Service, w writers.Write) WriterNote {
	if !w.Remote || !allowsOnlyOneWriter(w) || s.Spec.Task.OnNodeLoss() != model.NodeLossReplace {
		return WriterNote{}
	}
	return WriterNote{
		Found: fmt.Sprintf("if a node is cut off, a task of %s and its replacement both write to %s", s.Spec.Name, w),
		Fix:   "set --on-node-loss to fence or wait",
	}
}

// countCommonNodes counts the nodes that meet the constraints of both services.
func (all Writers) countCommonNodes(a, b *model.Service) (count int) {
	fitsA := a.Spec.Task.Placement.Matcher()
	fitsB := b.Spec.Task.Placement.Matcher()
	for n := range all.state.Shared().Nodes() {
		if fitsA(*n) && fitsB(*n) {
			count++
		}
	}
	return count
}

// writeSameData reports whether two writes change the same data. It ignores volumes in memory, and most bind mounts,
// which are often sockets or files that many services share.
func writeSameData(a, b writers.Write) bool {
	// WritableVolumes, which needs a spec, keeps only the mounts of lasting volumes.
	persistent := model.TaskSpec{Mounts: []model.Mount{a.Mount, b.Mount}}.WritableVolumes()
	bothPersistent := len(persistent) == 2
	return a.Excludes(b) != "" || (bothPersistent && a.Overlaps(b.Place))
}

// slotWritesTo reports whether another task of a slot would write to the data of w. It would not if a placeholder gives
// each task or slot its own volume.
func slotWritesTo(s *model.Service, slot uint32, w writers.Write) bool {
	later := sampleWrites(s, slot, laterTask, thisNode)
	return slices.ContainsFunc(later, func(o writers.Write) bool { return writeSameData(o, w) })
}

// serviceWrites returns the writes that the tasks of a service would have. One slot stands for all, unless the spec has
// placeholders.
func serviceWrites(s *model.Service) (out []writers.Write) {
	slots := min(s.Spec.Replicas, 1)
	switch {
	case s.Spec.Mode.PerNode():
		slots = 1
	case s.Spec.Task.HasPlaceholders():
		slots = min(s.Spec.Replicas, comparedSlots)
	}
	for slot := uint32(1); slot <= slots; slot++ {
		for _, w := range sampleWrites(s, slot, firstTask, thisNode) {
			// A placeholder may give each node its own directory on a server.
			w.Remote = w.Remote && writers.Overlap([]writers.Write{w}, sampleWrites(s, slot, firstTask, otherNode))
			out = append(out, w)
		}
	}
	return out
}

// sampleWrites returns the writes of an imaginary task on an imaginary node. task and node are arbitrary labels:
// different labels give different values to the placeholders.
func sampleWrites(s *model.Service, slot uint32, task, node string) []writers.Write {
	if len(s.Spec.Task.Mounts) == 0 {
		return nil
	}
	if s.Spec.Mode.PerNode() {
		slot = globalSlot
	}
	t := s.NextTask(slot)
	t.ID = model.TaskID(fmt.Sprint(s.ID, task, slot))
	t.Node = model.NodeID(node)
	spec := t.SpecOn(model.Node{ID: t.Node, Description: model.NodeDescription{Hostname: node}})
	// The managers have no images, so they guess from the spec whether it runs PostgreSQL, and where its data is.
	writes := writers.Of(spec, writers.Presumed(spec).PostgresDir())
	for i, w := range writes { // messages must show the placeholders, not the imaginary values
		for _, m := range t.Spec.Mounts {
			if m.Target == w.Mount.Target {
				writes[i].Mount = m
			}
		}
	}
	return writes
}
