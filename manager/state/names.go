package state

import (
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// caseKey is the same for names that differ only in case. Names are ASCII.
func caseKey(name string) string { return strings.ToLower(name) + sep }

// checkCase refuses a name if an index has it in another case, because DNS would answer for both (RFC 4343).
func (x *tx) checkCase(index int, kind, name string) *Rejection {
	if x.s.Level() < model.NamesLevel {
		return nil
	}
	for k := range x.s.index[index].prefix(caseKey(name)) {
		return reject(AlreadyExists, "%s %s exists already, and DNS cannot tell %s from it: choose another name",
			kind, lastPart(k), name).field("name")
	}
	return nil
}

// CheckPlaceholders refuses a spec with placeholders while some managers would not replace them.
func (s *State) CheckPlaceholders(t model.TaskSpec) *Rejection {
	if s.Level() < model.NamesLevel && t.HasPlaceholders() {
		return reject(FailedPrecondition, "%v", levelError("a placeholder", model.NamesLevel, s.Level()))
	}
	return nil
}

// Expanded returns a task as its node runs it, with the placeholders replaced.
func (s *State) Expanded(t model.Task) model.Task {
	if n, ok := s.Node(t.Node); ok && s.Level() >= model.NamesLevel {
		t.Spec = t.SpecOn(n)
	}
	return t
}

// Hostname returns a task's hostname with the placeholders replaced, as in Expanded.
func (s *State) Hostname(t model.Task) string {
	if t.Spec.Hostname == "" {
		return ""
	}
	n, _ := s.Node(t.Node)
	return t.HostnameOn(n)
}
