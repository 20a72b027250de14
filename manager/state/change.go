package state

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/swarmnet/swarmnet/model"
)

// Object is an object of a stored kind, such as a model.Node, by value. It must not be modified, because its
// contents are shared.
type Object any

// Change is one object that a command created, updated or removed.
type Change struct {
	Revision uint64
	At       time.Time
	Actor    string
	Origin   Origin
	// Before is nil if the object was created. After is nil if it was removed.
	Before, After Object
}

func (c Change) object() Object {
	if c.After != nil {
		return c.After
	}
	return c.Before
}

// Acknowledgement reports whether the change only advances the revision that a node has applied. Such a change is
// bookkeeping: no user or planner requested it.
func (c Change) Acknowledgement() bool {
	before, wasNode := c.Before.(model.Node)
	after, isNode := c.After.(model.Node)
	return wasNode && isNode && before.Applied < after.Applied && before.Meta.Updated == after.Meta.Updated
}

// Action returns "create", "update" or "remove".
func (c Change) Action() string {
	switch {
	case c.Before == nil:
		return "create"
	case c.After == nil:
		return "remove"
	}
	return "update"
}

// Event describes a change for watchers. It does not contain the object, because thousands of events are retained.
type Event struct {
	Revision                 uint64
	At                       time.Time
	Actor                    string
	Kind                     Kind
	Action, ID, Name, Detail string
	// Remaining is the number of events of the same revision that follow. It is the same on every manager.
	Remaining uint32
	Outcome   *Outcome     // nil for routine events; see Entries.Event
	request   *userRequest // nil for most events, which come from planners and nodes
}

// userRequest is the part of an event that describes a user's change.
type userRequest struct {
	origin Origin
	fields []FieldChange
}

// Request returns the call that made the change, and the settings that were changed. Both may be zero.
func (e Event) Request() (Origin, []FieldChange) {
	if e.request == nil {
		return Origin{}, nil
	}
	return e.request.origin, e.request.fields
}

// Event returns the description of the change.
func (c Change) Event() Event {
	e := Event{Revision: c.Revision, At: c.At, Actor: c.Actor, Action: c.Action()}
	e.Kind, e.ID, e.Name = describe(c.object())
	if s, ok := c.object().(fmt.Stringer); ok {
		e.Detail = s.String()
	}
	if fields := c.changedFields(); fields != nil || c.Origin != (Origin{}) {
		e.request = &userRequest{c.Origin, fields}
	}
	return e
}

// Size returns the memory that the event takes, in bytes.
func (e Event) Size() int {
	n := int(unsafe.Sizeof(e)) + len(e.Actor) + len(e.ID) + len(e.Name) + len(e.Detail)
	if o := e.Outcome; o != nil {
		n += int(unsafe.Sizeof(*o)) + len(o.Summary) + len(o.Topic)
	}
	if r := e.request; r != nil {
		n += int(unsafe.Sizeof(*r)) + len(r.origin.From) + len(r.origin.Via) + len(r.origin.Cert)
		for _, f := range r.fields {
			n += int(unsafe.Sizeof(f)) + len(f.Field) + len(f.Old) + len(f.New)
		}
	}
	return n
}
