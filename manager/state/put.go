package state

import (
	"reflect"

	"github.com/swarmnet/swarmnet/model"
)

// Objects are stored and removed only by the functions in this file.

// writer is the part of a kindOf that stores objects of type T. With stamp, put gives the object a new Meta.
type writer[T any] interface {
	put(x *tx, it *item[T], stamp bool)
	remove(x *tx, id string)
}

func writerOf[T any]() writer[T] { return kindByType[reflect.TypeFor[T]()].(writer[T]) }

// put stores an object of any kind with a new Meta.
func put[T any](x *tx, v T) { writerOf[T]().put(x, &item[T]{v: v}, true) }

// putAsIs stores an object without a new Meta. It is for bookkeeping, which must not invalidate the version that a
// user's update is based on.
func putAsIs[T any](x *tx, v T) { writerOf[T]().put(x, &item[T]{v: v}, false) }

// remove removes the object of type T with an id, if there is one.
func remove[T any, ID ~string](x *tx, id ID) { writerOf[T]().remove(x, string(id)) }

func (k *kindOf[T, M]) put(x *tx, it *item[T], stamp bool) {
	id, meta := k.idAndMeta(&it.v)
	old, _ := k.table(x.s).get(id)
	x.beginWrite() // raises the revision, once for each command
	if stamp {
		var oldMeta *model.Meta
		if old != nil {
			_, oldMeta = k.idAndMeta(&old.v)
		}
		x.stampMeta(meta, oldMeta)
		if k.afterStamp != nil {
			k.afterStamp(x, old, &it.v)
		}
	}
	k.store(x, id, old, it)
}

func (k *kindOf[T, M]) remove(x *tx, id string) {
	if old, ok := k.table(x.s).get(id); ok {
		x.beginWrite()
		k.store(x, id, old, nil)
	}
}

// store replaces an item and all that is derived from it. old is nil for a new object, and next for a removed one.
func (k *kindOf[T, M]) store(x *tx, id string, old, next *item[T]) {
	t := k.table(x.s)
	if next != nil {
		t.set(id, next)
	} else {
		t.delete(id)
	}
	x.s.journal.add(Ref{k.name, id}) // for readers that ask what has changed: see State.Since
	if old == nil || next == nil || k.sameEntries == nil || !k.sameEntries(&old.v, &next.v) {
		x.reindex(func(out emitFunc) { k.emitEntries(x.s, old, out) }, func(out emitFunc) { k.emitEntries(x.s, next, out) })
	}
	if k.afterStore != nil {
		k.afterStore(x, old, next)
	}
	if x.isDraft { // a planner's trial needs neither the hash nor the changes
		return
	}
	ref := Ref{k.name, id}
	touched, touchedBefore := x.touched[ref]
	if !touchedBefore {
		// The state's hash is the sum of all digests. Subtract the old one now. The new one is added on commit, so an
		// object that is written several times is hashed once.
		if old != nil {
			x.s.hash -= old.sum
		}
		touched.last = old.object() // nil for a new object
		touched.addSum = func() {
			if it, ok := t.get(id); ok {
				k.addSum(x.s, it)
			}
		}
	}
	// Each write becomes a Change, for events. It begins at the version that the previous write has left.
	after := next.object()
	x.recordChange(touched.last, after)
	touched.last = after
	x.touched[ref] = touched
}

// shareSpec lets a task use the memory of its service's spec.
func shareSpec(s *State, t *model.Task) {
	if v, ok := s.Service(t.Service); ok {
		t.Spec = sharedSpec(*t, v)
	}
}
