package state

import (
	"fmt"
	"reflect"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// kindOf describes one kind of stored object, such as nodes or services. It is a row of the list storedKinds. T is the
// type of the objects, and M that of their stored form.
type kindOf[T any, M proto.Message] struct {
	name      Kind
	toProto   func(T) M
	fromProto func(M) (T, error)
	table     func(*State) *table[*item[T]]
	idAndMeta func(*T) (id string, meta *model.Meta)

	// The other fields are optional.
	displayName  func(T) string                  // returns the name in events and errors
	displayKind  func(T) Kind                    // returns the kind in events and errors, in place of name
	eventFields  []string                        // the fields of T whose changes events show
	indexEntries func(*State, T, emitFunc)       // emits the index entries
	afterStamp   func(x *tx, old *item[T], v *T) // completes an object after put has set its Meta; old may be nil
	afterLoad    func(*State, *T)                // completes an object from a snapshot
	afterStore   func(x *tx, old, next *item[T]) // runs after each change; next is nil after a removal

	sameEntries func(a, b *T) bool // a shortcut: true only if indexEntries emits the same for both
	scratch     sync.Pool          // of *T; the method describe takes one instead of allocating it
}

// kind is the interface of all rows of storedKinds, whatever their type parameters.
type kind interface {
	types() (reflect.Type, protoreflect.MessageDescriptor)
	describe(Object) (k Kind, id, name string)
	meta(Object) model.Meta
	shownFields() []string
	share(*State)
	lastChange(*State) model.Meta
	emitAllEntries(*State, emitFunc)
	writeSnapshot(*State, *itemWriter)
	load(*tx, proto.Message) error
}

// kindByType has the rows of storedKinds by the type of their objects.
var kindByType = func() map[reflect.Type]kind {
	out := map[reflect.Type]kind{}
	for _, k := range storedKinds {
		t, _ := k.types()
		out[t] = k
	}
	return out
}()

// describe returns the kind, id and name of an object, for events and errors.
func describe(o Object) (k Kind, id, name string) {
	if row, ok := kindByType[reflect.TypeOf(o)]; ok {
		return row.describe(o)
	}
	return "", "", ""
}

// metaOf returns the Meta of a stored object.
func metaOf(o Object) model.Meta { return kindByType[reflect.TypeOf(o)].meta(o) }

// snapshotField returns the field of SnapshotItem for the objects of a kind.
func snapshotField(k kind) protoreflect.FieldDescriptor {
	_, message := k.types()
	fields := (&pb.SnapshotItem{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fields.Get(i).Message() == message {
			return fields.Get(i)
		}
	}
	return nil
}

func (k *kindOf[T, M]) types() (reflect.Type, protoreflect.MessageDescriptor) {
	var m M
	return reflect.TypeFor[T](), m.ProtoReflect().Descriptor()
}

func (k *kindOf[T, M]) describe(o Object) (_ Kind, id, name string) {
	v, ok := k.scratch.Get().(*T)
	if !ok {
		v = new(T)
	}
	defer k.scratch.Put(v)
	*v = o.(T)
	id, _ = k.idAndMeta(v)
	if k.displayName != nil {
		name = k.displayName(*v)
	}
	if k.displayKind != nil {
		return k.displayKind(*v), id, name
	}
	return k.name, id, name
}

func (k *kindOf[T, M]) meta(o Object) model.Meta {
	v := o.(T)
	_, meta := k.idAndMeta(&v)
	return *meta
}

func (k *kindOf[T, M]) shownFields() []string { return k.eventFields }

// share makes the next write copy the kind's table, because another State uses it, too.
func (k *kindOf[T, M]) share(s *State) { k.table(s).share() }

func (k *kindOf[T, M]) lastChange(s *State) (last model.Meta) {
	for _, it := range k.table(s).all() {
		if _, meta := k.idAndMeta(&it.v); meta.Updated > last.Updated {
			last = *meta
		}
	}
	return last
}

// emitEntries emits the index entries of an item, which may be nil.
func (k *kindOf[T, M]) emitEntries(s *State, it *item[T], out emitFunc) {
	if it != nil && k.indexEntries != nil {
		k.indexEntries(s, it.v, out)
	}
}

func (k *kindOf[T, M]) emitAllEntries(s *State, out emitFunc) {
	for _, it := range k.table(s).all() {
		k.emitEntries(s, it, out)
	}
}

// addSum computes the digest of an item, and adds it to the state's hash, which is the sum of all digests.
func (k *kindOf[T, M]) addSum(s *State, it *item[T]) {
	it.sum = digestMessage(k.name, k.toProto(it.v))
	s.hash += it.sum
}

func (k *kindOf[T, M]) writeSnapshot(s *State, w *itemWriter) {
	f := snapshotField(k)
	for _, it := range k.table(s).all() {
		m := &pb.SnapshotItem{}
		m.ProtoReflect().Set(f, protoreflect.ValueOfMessage(k.toProto(it.v).ProtoReflect()))
		w.writeItem(m)
	}
}

// load adds an object of a snapshot. Unlike put, it keeps the object's Meta.
func (k *kindOf[T, M]) load(x *tx, m proto.Message) error {
	v, err := k.fromProto(m.(M))
	if err != nil {
		return err
	}
	it := &item[T]{v: v}
	id, _ := k.idAndMeta(&it.v)
	if id == "" || k.table(x.s).has(id) {
		return fmt.Errorf("the id %q stands for two objects", id)
	}
	if k.afterLoad != nil {
		k.afterLoad(x.s, &it.v)
	}
	k.store(x, id, nil, it) // there is no old version
	k.addSum(x.s, it)
	return nil
}
