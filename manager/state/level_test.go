package state

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// levelOptions returns the options of a field or enum value that decide when it is stored.
func levelOptions(d protoreflect.Descriptor) (level uint32, leftOut bool) {
	if f, ok := d.(protoreflect.FieldDescriptor); ok {
		return fieldLevel(f)
	}
	return valueLevel(d.(protoreflect.EnumValueDescriptor)), false
}

// TestStoredFieldsHaveALevel compares the stored messages with those of the latest release. Its managers lose fields
// that they do not know, and stop at an unknown command or enum value. Everything newer must have a higher level.
func TestStoredFieldsHaveALevel(t *testing.T) {
	data, err := os.ReadFile("../../proto/testdata/baseline.binpb")
	if err != nil {
		t.Fatal(err)
	}
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(data, &set); err != nil {
		t.Fatal(err)
	}
	base, err := protodesc.NewFiles(&set)
	if err != nil {
		t.Fatal(err)
	}
	old := func(name protoreflect.FullName) bool {
		_, err := base.FindDescriptorByName(name)
		return err == nil
	}
	check := func(d protoreflect.Descriptor) {
		name := d.FullName()
		level, leftOut := levelOptions(d)
		if was, err := base.FindDescriptorByName(name); err == nil {
			if wasLevel, wasLeftOut := levelOptions(was); level != wasLevel || leftOut != wasLeftOut {
				t.Errorf("%s is released with level %d and left_out %t: keep both", name, wasLevel, wasLeftOut)
			}
			return
		}
		switch {
		case level > version.FeatureLevel:
			t.Errorf("%s has level %d: raise version.FeatureLevel to it", name, level)
		case level == 0 && !old(d.Parent().FullName()): // the field that contains its message or enum has the level
		case level <= releasedLevel:
			t.Errorf("%s is new, and needs a level above %d: manager/state/README.md says how", name, releasedLevel)
		}
	}
	seen := map[protoreflect.FullName]bool{}
	var walk func(m protoreflect.MessageDescriptor)
	walk = func(m protoreflect.MessageDescriptor) {
		if seen[m.FullName()] || !strings.HasPrefix(string(m.FullName()), "swarmnet.") {
			return
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			check(f)
			if e := f.Enum(); e != nil {
				for j := range e.Values().Len() {
					check(e.Values().Get(j))
				}
			}
			if f.Message() != nil {
				walk(f.Message())
			}
		}
	}
	for _, m := range []proto.Message{&pb.Batch{}, &pb.SnapshotItem{}, &pb.RaftMemberChange{}, &pb.RaftMembers{}} {
		walk(m.ProtoReflect().Descriptor())
	}
	if len(seen) < 50 {
		t.Fatalf("only %d stored forms were found", len(seen))
	}
}

// reported returns commands with everything that a node of this version reports.
func reported() []Command {
	desc := model.NodeDescription{Hostname: "h", Routes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, FeatureLevel: version.FeatureLevel}
	node := id[model.NodeID]("n2")
	return []Command{
		OpenSession{Node: node, Description: desc, Manager: node, NewEpoch: true},
		ReportPorts{Node: node, Epoch: 2, Ports: []model.DegradedPort{{Published: 53, Why: "taken"}}, Failures: []model.PartFailure{{Part: model.PartPorts, Why: "refused"}}},
	}
}

// TestLowLevelStoresNothingNew applies every command, encoded for managers of level 1. The state must not contain
// anything that these managers cannot store.
func TestLowLevelStoresNothingNew(t *testing.T) {
	for _, level := range []uint32{1, version.FeatureLevel} {
		s := populated(t)
		if level > 1 {
			s = apply(t, s, RaiseLevel{level})
		}
		for i, c := range append(reported(), everyCommand()...) {
			if _, raises := c.(RaiseLevel); raises {
				continue
			}
			entry, err := EncodeBatch(Batch{At: epoch, Commands: []Command{c}, Level: level})
			if errors.Is(err, ErrLevel) {
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			b, err := DecodeBatch(entry)
			if err != nil {
				t.Fatal(err)
			}
			if s, _, _, err = ApplyBatch(s, b, [16]byte{byte(i)}); err != nil {
				t.Fatal(err)
			}
		}
		var image bytes.Buffer
		if _, err := s.Snapshot().WriteTo(&image); err != nil {
			t.Fatal(err)
		}
		found := newerFields(t, &image)
		if level == 1 && len(found) > 0 {
			t.Errorf("at level 1 the state has %v: Apply may set them from their level on", found)
		}
		if level > 1 && len(found) < 3 {
			t.Errorf("at level %d the state has only %v", level, found)
		}
	}
}

// newerFields returns the fields of an image that need a higher level than 1.
func newerFields(t *testing.T, image io.Reader) (found []string) {
	t.Helper()
	b, err := io.ReadAll(image)
	if err != nil {
		t.Fatal(err)
	}
	var look func(m protoreflect.Message)
	look = func(m protoreflect.Message) {
		m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			if level, _ := fieldLevel(f); level > 1 {
				found = append(found, string(f.FullName()))
			}
			switch {
			case f.IsMap() || f.Message() == nil:
			case f.IsList():
				for i := range v.List().Len() {
					look(v.List().Get(i).Message())
				}
			default:
				look(v.Message())
			}
			return true
		})
	}
	for len(b) > 0 {
		size, n := protoSize(b)
		var item pb.SnapshotItem
		if err := proto.Unmarshal(b[n:n+size], &item); err != nil {
			t.Fatal(err)
		}
		look(item.ProtoReflect())
		b = b[n+size:]
	}
	return found
}

func protoSize(b []byte) (size, n int) {
	v, n := protowire.ConsumeVarint(b)
	return int(v), n
}

// TestWithhold shows that data from a user is refused if older managers cannot store it, and that such data in a node's
// report is left out.
func TestWithhold(t *testing.T) {
	m := &pb.Command{Command: &pb.Command_OpenSession{OpenSession: &pb.OpenSession{Description: &pb.NodeDescription{Hostname: "h", FeatureLevel: 2}}}}
	if err := restrictToLevel(m.ProtoReflect(), 1); err != nil || m.GetOpenSession().GetDescription().GetFeatureLevel() != 0 || m.GetOpenSession().GetDescription().GetHostname() != "h" {
		t.Errorf("%v %v", m, err)
	}
	raise := &pb.Command{Command: &pb.Command_RaiseLevel{RaiseLevel: 2}}
	if err := restrictToLevel(raise.ProtoReflect(), 0); !errors.Is(err, ErrLevel) || !strings.HasPrefix(err.Error(), "raise level needs feature level 1, and the cluster has 0: ") {
		t.Errorf("%v", err)
	}
	if err := restrictToLevel(raise.ProtoReflect(), 1); err != nil {
		t.Errorf("%v", err)
	}
}

// TestOldWorkerIsNotPromoted shows that a node cannot become a manager if its version could not read the managers' log.
func TestOldWorkerIsNotPromoted(t *testing.T) {
	node, manager := id[model.NodeID]("n2"), id[model.NodeID]("n")
	promote := UpdateNode{ID: node, Spec: model.NodeSpec{Role: model.RoleManager}}
	s := populated(t)
	apply(t, s, promote)
	s = apply(t, s, RaiseLevel{2})
	if _, r, _ := Apply(s, promote, Meta{At: epoch}); r.Err == nil || !strings.Contains(r.Err.Message, "knows 1: upgrade it first") {
		t.Errorf("an old worker is promoted: %v", r.Err)
	}
	apply(t, apply(t, s, OpenSession{Node: node, Manager: manager, Description: model.NodeDescription{FeatureLevel: 2}}), promote)
}

// TestLevelRises raises the level and restores it from an image. A version that does not support the level must refuse
// both the entry and the image.
func TestLevelRises(t *testing.T) {
	s := populated(t)
	if s.Level() != 1 {
		t.Fatalf("level %d", s.Level())
	}
	s = apply(t, s, RaiseLevel{2}, RaiseLevel{1})
	var image bytes.Buffer
	if _, err := s.Snapshot().WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	again, err := Restore(&image)
	if err != nil || again.Level() != 2 || again.Hash() != s.Hash() {
		t.Fatalf("level %d, %v", again.Level(), err)
	}
	unknown := apply(t, s, RaiseLevel{version.FeatureLevel + 1})
	if _, err := unknown.Snapshot().WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf("has feature level %d, and this version knows %d", version.FeatureLevel+1, version.FeatureLevel)
	if _, err := Restore(&image); !errors.Is(err, ErrNewer) || !strings.Contains(err.Error(), want) {
		t.Errorf("an image of an unknown level: %v", err)
	}
	entry, err := EncodeBatch(Batch{Commands: []Command{RaiseLevel{version.FeatureLevel + 1}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := DecodeBatch(entry); !errors.Is(err, ErrNewer) {
		t.Errorf("an entry of an unknown level: %v", err)
	}
}
