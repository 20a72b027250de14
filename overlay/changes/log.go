package changes

import (
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// fewEndpoints is the size up to which parts are always used. Larger ones must have at most half of all endpoints,
// because two parts are computed in place of one whole.
const fewEndpoints = 100

// Log compares each state with the previous one, once for all users of the result. Only one goroutine may use it. The
// states must not be modified afterwards. The zero value is ready to use.
type Log struct {
	last *Step
}

// Step is a state.
type Step struct {
	Set  model.AssignmentSet
	View gossip.View

	log    *Log
	number uint64
	change Change
	known  bool // whether change has the difference to the previous step
}

// Change is the difference between two states: the same part of the old and of the new one.
type Change struct {
	Was, Is Part
	// OnlyLabels is set if nothing differs but the labels and revisions of services.
	OnlyLabels bool
}

// None reports whether there is no difference.
func (c Change) None() bool { return c.Was.Set.Endpoints == nil } // a part always has its own map

// Since returns the difference to another step. ok is false if much differs or if the difference is unknown. Then
// everything must be computed again.
func (s *Step) Since(last *Step) (c Change, ok bool) {
	switch {
	case last == nil || last.log != s.log:
		return c, false
	case last == s:
		return c, true
	}
	return s.change, s.known && last.number+1 == s.number
}

// Next adds a state.
func (l *Log) Next(set model.AssignmentSet, view gossip.View) *Step {
	s := &Step{Set: set, View: view, log: l}
	last := l.last
	l.last = s
	if last == nil {
		return s
	}
	s.number = last.number + 1
	d, ok := differ(last, s)
	s.known = ok
	if !ok || d.none() {
		return s
	}
	scope := scopeOf(last, s, d)
	s.known = len(scope.endpoints) <= max(fewEndpoints, len(set.Endpoints)/2)
	if s.known {
		s.change = Change{scope.part(last), scope.part(s), d.onlyRelabels(last.Set, set)}
	}
	return s
}
