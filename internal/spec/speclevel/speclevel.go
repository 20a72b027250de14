// Package speclevel computes the feature level that a server needs for a request, from the options in the proto files.
// An older server would accept the request, and silently lose the fields that it does not know.
package speclevel

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Of returns the level that a server needs for a request or a spec, or 0 if every server knows all of it.
func Of(m proto.Message) uint32 { return ofMessage(m.ProtoReflect()) }

// ofMeaning returns the level that a message needs beyond the options of its fields, or 0.
func ofMeaning(m proto.Message) uint32 {
	switch m := m.(type) {
	case *pb.PortSpec:
		if port, _ := wire.PortSpecFromProto(m); port.IsOneFamily() { // an older server would open both families
			return model.OneFamilyLevel
		}
	case *pb.UpdateNetworkRequest:
		if m.GetSpec() != nil { // an older manager would ignore it
			return model.LiveLevel
		}
	case *pb.TakePortsRequest:
		return model.LiveLevel
	}
	return 0
}

// ofMessage returns the highest level of the fields and enum values in m. Fields that may be left out do not count.
func ofMessage(m protoreflect.Message) uint32 {
	level := ofMeaning(m.Interface())
	for f, v := range m.Range {
		if proto.GetExtension(f.Options(), pb.E_LeftOut).(bool) {
			continue
		}
		level = max(level, proto.GetExtension(f.Options(), pb.E_Level).(uint32))
		switch {
		case f.IsList():
			for i := range v.List().Len() {
				level = max(level, ofValue(f, v.List().Get(i)))
			}
		case f.IsMap():
			for _, e := range v.Map().Range {
				level = max(level, ofValue(f.MapValue(), e))
			}
		default:
			level = max(level, ofValue(f, v))
		}
	}
	return level
}

func ofValue(f protoreflect.FieldDescriptor, v protoreflect.Value) uint32 {
	if f.Message() != nil {
		return ofMessage(v.Message())
	}
	if f.Enum() != nil {
		if value := f.Enum().Values().ByNumber(v.Enum()); value != nil {
			return proto.GetExtension(value.Options(), pb.E_ValueLevel).(uint32)
		}
	}
	return 0
}
