package state

import (
	"fmt"
	"reflect"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// kindOf is a row of the table kinds. T is the type of the objects, and M that of their stored form.
type kindOf[T any, M proto.Message] struct {
	name  Kind
	to    func(T) M
	from  func(M) (T, error)
	table func(*State) *table[*item[T]]
	key   func(*T) (id string, meta *swarmnet.Meta)

	// The other fields are optional.
	title    func(T) string                  // returns the name in events and errors
	shownAs  func(T) Kind                    // returns the kind in events and errors, in place of name
	settings []string                        // the fields of T whose changes events show
	entries  func(*State, T, emit)           // emits the index entries
	stamped  func(x *tx, old *item[T], v *T) // completes an object that has got its Meta; old is nil for a new one
	restored func(*State, *T)                // completes an object from a snapshot
	stored   func(x *tx, old, now *item[T])  // follows each change of the table; now is nil after a removal

	sameEntries func(a, b *T) bool // is quicker than entries, and true only if they are equal
	spare       sync.Pool          // of *T, because an argument of key would be allocated
}

// kind is a kindOf any type.
type kind interface {
	types() (reflect.Type, protoreflect.MessageDescriptor)
	describe(Object) (k Kind, id, name string)
	shown() []string
	share(*State)
	lastChange(*State) time.Time
	allEntries(*State, emit)
	write(*State, *itemWriter)
	load(*tx, proto.Message) error
}

// kindByType has the rows of kinds by the type of their objects.
var kindByType = func() map[reflect.Type]kind {
	out := map[reflect.Type]kind{}
	for _, k := range kinds {
		t, _ := k.types()
		out[t] = k
	}
	return out
}()

func describe(o Object) (k Kind, id, name string) {
	if row, ok := kindByType[reflect.TypeOf(o)]; ok {
		return row.describe(o)
	}
	return "", "", ""
}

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
	v, ok := k.spare.Get().(*T)
	if !ok {
		v = new(T)
	}
	defer k.spare.Put(v)
	*v = o.(T)
	id, _ = k.key(v)
	if k.title != nil {
		name = k.title(*v)
	}
	if k.shownAs != nil {
		return k.shownAs(*v), id, name
	}
	return k.name, id, name
}

func (k *kindOf[T, M]) shown() []string { return k.settings }

func (k *kindOf[T, M]) share(s *State) { k.table(s).share() }

func (k *kindOf[T, M]) lastChange(s *State) (last time.Time) {
	for _, it := range k.table(s).all() {
		if _, meta := k.key(&it.v); meta.UpdatedAt.After(last) {
			last = meta.UpdatedAt
		}
	}
	return last
}

// emit emits the index entries of an item, which may be nil.
func (k *kindOf[T, M]) emit(s *State, it *item[T], out emit) {
	if it != nil && k.entries != nil {
		k.entries(s, it.v, out)
	}
}

func (k *kindOf[T, M]) allEntries(s *State, out emit) {
	for _, it := range k.table(s).all() {
		k.emit(s, it, out)
	}
}

// addSum adds the digest of an item to the state's hash.
func (k *kindOf[T, M]) addSum(s *State, it *item[T]) {
	it.sum = digestMessage(k.name, k.to(it.v))
	s.hash += it.sum
}

func (k *kindOf[T, M]) write(s *State, w *itemWriter) {
	f := snapshotField(k)
	for _, it := range k.table(s).all() {
		m := &pb.SnapshotItem{}
		m.ProtoReflect().Set(f, protoreflect.ValueOfMessage(k.to(it.v).ProtoReflect()))
		w.item(m)
	}
}

// load adds an object of a snapshot without changing it.
func (k *kindOf[T, M]) load(x *tx, m proto.Message) error {
	v, err := k.from(m.(M))
	if err != nil {
		return err
	}
	it := &item[T]{v: v}
	id, _ := k.key(&it.v)
	if id == "" || k.table(x.s).has(id) {
		return fmt.Errorf("the id %q stands for two objects", id)
	}
	if k.restored != nil {
		k.restored(x.s, &it.v)
	}
	k.store(x, id, nil, it)
	k.addSum(x.s, it)
	return nil
}
