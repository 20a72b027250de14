package state

import (
	"fmt"
	"iter"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/model"
)

// A reference is a full id, an exact name or a unique prefix of an id. They are tried in this order. A short name is
// no prefix: see refs.MayBeginID.

// FindNode returns the node that ref refers to.
func (s *State) FindNode(ref string) (model.Node, *Rejection) {
	return findByRef(&s.nodes, "node", ref, s.NodesByName(ref), func(n model.Node) string {
		return n.Name() + ", " + n.Status.State.String()
	})
}

// FindNetwork returns the network that ref refers to.
func (s *State) FindNetwork(ref string) (model.Network, *Rejection) {
	return findByRef(&s.networks, "network", ref, seqIf(s.NetworkByName(ref)), func(n model.Network) string {
		return n.Spec.Name
	})
}

// FindService returns the service that ref refers to.
func (s *State) FindService(ref string) (model.Service, *Rejection) {
	return findByRef(&s.services, "service", ref, seqIf(s.ServiceByName(ref)), func(v model.Service) string {
		return v.Spec.Name
	})
}

// FindTask returns the task that ref refers to. The name of a task is SERVICE.SLOT.ID; SERVICE.SLOT refers to the
// newest task of the slot. For a global service, a node's name or id takes the place of SLOT. SERVICE may be an id. A
// standalone sandbox has a name of its own.
func (s *State) FindTask(ref string) (model.Task, *Rejection) {
	byName := func(yield func(model.Task) bool) {
		name, rest, _ := strings.Cut(ref, ".")
		for t := range s.TasksBySlot("", 0) { // standalone sandboxes, which have no service and no slot
			if t.Name() == ref && !yield(t) {
				return
			}
		}
		v, ok := s.ServiceByName(name)
		if !ok {
			v, ok = s.Service(model.ServiceID(name))
		}
		if !ok {
			return
		}
		var found model.Task
		for t := range s.TasksByService(v.ID) { // oldest first within a slot, so the newest match remains
			if s.matchesPlace(t, rest) {
				found = t
			}
		}
		if found.ID != "" {
			yield(found)
		}
	}
	return findByRef(&s.tasks, "task", ref, byName, model.Task.Name)
}

// matchesPlace reports whether text is PLACE or PLACE.ID of a task, where PLACE is its slot or its node. ID may be
// short.
func (s *State) matchesPlace(t model.Task, text string) bool {
	text = strings.TrimSuffix(strings.TrimSuffix(text, "."+string(t.ID)), "."+model.ShortID(t.ID))
	if t.Slot != 0 {
		return text == fmt.Sprint(t.Slot)
	}
	n, _ := s.Node(t.Node)
	return text != "" && !t.Standalone() &&
		(text == n.Name() || text == string(t.Node) || text == model.ShortID(t.Node))
}

// seqIf returns a sequence of v if ok is set, and an empty one otherwise.
func seqIf[T any](v T, ok bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		if ok {
			yield(v)
		}
	}
}

// findByRef resolves a reference in a table. byName has the objects with the name ref. Error messages use kindName,
// such as "node", and label, which describes one of several matches.
func findByRef[T any](t *table[*item[T]], kindName, ref string, byName iter.Seq[T], label func(T) string,
) (T, *Rejection) {
	return find(t, kindName, ref, refs.MayBeginID(ref), byName, label)
}

// byAnyPrefix is for commands, because an old entry must give the same result for ever.
const byAnyPrefix = true

// find is findByRef, which takes ref as the beginning of an id only if byPrefix is set.
func find[T any](t *table[*item[T]], kindName, ref string, byPrefix bool, byName iter.Seq[T], label func(T) string,
) (T, *Rejection) {
	var zero T
	if ref == "" {
		return zero, reject(InvalidArgument, "which %s? give its name or id", kindName)
	}
	if v, ok := value(t, ref); ok {
		return v, nil
	}
	var found []T
	for v := range byName {
		found = append(found, v)
	}
	how := "is the name"
	if len(found) == 0 && byPrefix {
		how = "is the beginning of the ids"
		for _, it := range t.prefix(ref) {
			found = append(found, it.v)
		}
	}
	switch len(found) {
	case 0:
		r := reject(NotFound, "%s %s does not exist", kindName, ref)
		r.Info.Kind, r.Info.Name = kindName, ref
		return zero, r
	case 1:
		return found[0], nil
	}
	const shown = 5
	var names []string
	for i, v := range found {
		if i == shown {
			names = append(names, fmt.Sprintf("and %d more", len(found)-shown))
			break
		}
		_, id, _ := describe(v)
		names = append(names, fmt.Sprintf("%s (%s)", model.ShortID(id), label(v)))
	}
	return zero, reject(InvalidArgument, "%s %s of several %ss: %s: give more of the id",
		ref, how, kindName, strings.Join(names, ", "))
}
