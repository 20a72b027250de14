package audit

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/swarmnet/swarmnet/internal/testing/secrettest"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestRecordsOfCallsHaveNoSecret(t *testing.T) {
	for _, c := range secrettest.Cases(secrettest.Messages()...) {
		out := map[string]string{}
		summarise(c.Message.ProtoReflect(), out)
		if secrettest.Shows(fmt.Sprint(out)) && c.Secrecy < pb.Secrecy_SECRECY_ARGUMENTS {
			t.Errorf("%s is recorded: %v", c.Path, out)
		}
	}
}

func TestOptionHidesAFieldThatIsUsuallyRecorded(t *testing.T) {
	file := protodesc.ToFileDescriptorProto(pb.File_swarmnet_v1_objects_proto)
	for _, m := range file.GetMessageType() {
		if m.GetName() == "Container" {
			m.Field[0].Options = &descriptorpb.FieldOptions{}
			proto.SetExtension(m.Field[0].Options, pb.E_Secrecy, pb.Secrecy_SECRECY_WHOLE)
		}
	}
	marked, err := protodesc.NewFile(file, protoregistry.GlobalFiles)
	if err != nil {
		t.Fatal(err)
	}
	for d, want := range map[protoreflect.FileDescriptor]string{pb.File_swarmnet_v1_objects_proto: "x", marked: ""} {
		m, out := dynamicpb.NewMessage(d.Messages().ByName("Container")), map[string]string{}
		m.Set(m.Descriptor().Fields().Get(0), protoreflect.ValueOfString("x"))
		summarise(m, out)
		if out["image"] != want {
			t.Errorf("the image is recorded as %q, want %q", out["image"], want)
		}
	}
}
