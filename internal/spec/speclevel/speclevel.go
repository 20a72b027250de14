// Package speclevel computes the feature level that a server needs for a request, from the options in the proto files.
// An older server would accept the request, and silently lose the fields that it does not know.
package speclevel

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Of returns the level that a server needs for a request or a spec, or 0 if every server knows all of it.
func Of(m proto.Message) uint32 { return ofMessage(m.ProtoReflect()) }

// ofMessage returns the highest level of the fields and enum values in m. Fields that may be left out do not count.
func ofMessage(m protoreflect.Message) uint32 {
	var level uint32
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
