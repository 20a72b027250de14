package model

import (
	"reflect"
	"slices"
)

// SameConstraints reports whether two specs have the same placement constraints.
func (t TaskSpec) SameConstraints(o TaskSpec) bool {
	return slices.Equal(t.Placement.Constraints, o.Placement.Constraints)
}

// EqualExceptConstraints reports whether two specs differ at most in their placement constraints. An update from one to
// the other keeps the tasks whose nodes meet the new constraints.
func (t TaskSpec) EqualExceptConstraints(o TaskSpec) bool {
	t.Placement.Constraints, o.Placement.Constraints = nil, nil
	return reflect.DeepEqual(t, o)
}
