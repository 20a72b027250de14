package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestGeneratedLevelsAreFresh(t *testing.T) {
	want, err := generate((&pb.Task{}).ProtoReflect().Descriptor())
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile("../../../model/level_gen.go"); !bytes.Equal(got, want) {
		t.Errorf("level_gen.go does not follow the proto files (%v): run make proto", err)
	}
}

// TestNewerFieldsAndValuesCount gives a higher level to a field and to an enum value inside fields of level 3.
func TestNewerFieldsAndValuesCount(t *testing.T) {
	file := protodesc.ToFileDescriptorProto(pb.File_swarmnet_v1_objects_proto)
	for _, m := range file.GetMessageType() {
		if m.GetName() == "Container" {
			m.Field[0].Options = &descriptorpb.FieldOptions{}
			proto.SetExtension(m.Field[0].Options, pb.E_Level, uint32(98))
		}
	}
	for _, e := range file.GetEnumType() {
		if e.GetName() == "MountType" {
			e.Value[2].Options = &descriptorpb.EnumValueOptions{}
			proto.SetExtension(e.Value[2].Options, pb.E_ValueLevel, uint32(99))
		}
	}
	changed, err := protodesc.NewFile(file, protoregistry.GlobalFiles)
	if err != nil {
		t.Fatal(err)
	}
	code, err := generate(changed.Messages().ByName("Task"))
	for _, want := range []string{
		"if isSet(t.Spec.Container.Image) { level = max(level, 98) }",
		"range t.Spec.Mounts { if v.Type == 1 { level = max(level, 99) }",
	} {
		if !strings.Contains(strings.Join(strings.Fields(string(code)), " "), want) {
			t.Errorf("%q is missing (%v):\n%s", want, err, code)
		}
	}
}
