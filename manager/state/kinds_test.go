package state

import (
	"bytes"
	"os"
	"reflect"
	"slices"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestEveryKindIsListedEverywhere compares storedKinds with the fields of SnapshotItem and of objects.
func TestEveryKindIsListedEverywhere(t *testing.T) {
	items := (&pb.SnapshotItem{}).ProtoReflect().Descriptor().Fields()
	for i := range items.Len() {
		f := items.Get(i)
		object := !slices.Contains([]protoreflect.Name{"header", "freed", "entry", "footer"}, f.Name())
		if object && !slices.ContainsFunc(storedKinds, func(k kind) bool { return snapshotField(k) == f }) {
			t.Errorf("%s has no row in storedKinds, in manager/state/kinds.go", f.FullName())
		}
	}
	names := map[Kind]bool{"": true}
	for _, k := range storedKinds {
		object, message := k.types()
		if snapshotField(k) == nil {
			t.Errorf("%s has no field in SnapshotItem, in proto/swarmnet/v1/command.proto", message.Name())
		}
		name, _, _ := k.describe(reflect.Zero(object).Interface())
		if names[name] {
			t.Errorf("%s needs a name of its own in storedKinds", object)
		}
		names[name] = true
		for _, setting := range k.shownFields() {
			if _, ok := object.FieldByName(setting); !ok {
				t.Errorf("%s has no field %s, which its row in storedKinds names", object, setting)
			}
		}
	}
	if n := reflect.TypeFor[objects]().NumField(); n != len(storedKinds) {
		t.Errorf("objects has %d tables for %d kinds", n, len(storedKinds))
	}
}

// TestEveryKindIsHashedAndRestored stores one object of each kind, without a command.
func TestEveryKindIsHashedAndRestored(t *testing.T) {
	for _, k := range storedKinds {
		object, _ := k.types()
		t.Run(object.Name(), k.(interface{ testStored(*testing.T) }).testStored)
	}
}

func (k *kindOf[T, M]) testStored(t *testing.T) {
	var v T
	reflect.ValueOf(&v).Elem().FieldByName("ID").SetString(id[string]("object"))
	x := newTx(New(), Meta{At: epoch})
	put(x, v)
	s := x.commit()
	if s.hash == 0 || len(x.changes) != 1 || x.changes[0].Event().ID != id[string]("object") {
		t.Errorf("hash %x, changes %v", s.hash, x.changes)
	}
	if !s.LastChange().Equal(epoch) {
		t.Errorf("the last change is of %v", s.LastChange())
	}
	again, err := Restore(bytes.NewReader(imageOf(t, s)))
	if err != nil {
		t.Fatal(err)
	}
	got, want := slices.Collect(values(k.table(again))), slices.Collect(values(k.table(s)))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("see its conversions in proto/wire:\n%+v became\n%+v", want, got)
	}
}

func imageOf(t *testing.T, s *State) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := s.Snapshot().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// TestSnapshotOfTheReleaseKeepsItsBytes restores snapshots with every kind of their level, which the commits a56c981,
// 3bb1ba2, efc8b0ad, 33fa3257, 0b27495c, faf9256e and fb625ac1 have written. Their footers have the hash.
func TestSnapshotOfTheReleaseKeepsItsBytes(t *testing.T) {
	for _, name := range []string{"level3", "level4", "level5", "level6", "level7", "level8", "level9", "level11"} {
		t.Run(name, func(t *testing.T) { keepsItsBytes(t, "testdata/"+name+".snapshot") })
	}
}

func keepsItsBytes(t *testing.T, path string) {
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Restore(bytes.NewReader(want))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Check(); err != nil || !bytes.Equal(imageOf(t, s), want) {
		t.Errorf("the snapshot is written differently (%v)", err)
	}
}
