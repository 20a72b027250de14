// Package speclevel computes the feature level that a server needs for a spec, from the options in the proto files. An
// older server would accept the spec, and silently lose the fields that it does not know.
package speclevel

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// OfTask returns the level that a task's spec needs, or 0 if every server knows all of it.
func OfTask(t swarmnet.TaskSpec) uint32 { return OfService(swarmnet.ServiceSpec{Task: t}) }

// OfService is OfTask for a service.
func OfService(s swarmnet.ServiceSpec) uint32 {
	level := ofMessage(wire.ServiceSpecToProto(s).ProtoReflect())
	if choice := s.DockerSocketChoice(); choice != "" && choice != swarmnet.DockerSocketHost {
		level = max(level, swarmnet.DockerAPILevel) // an older manager would give the host's socket
	}
	if slices.ContainsFunc(s.Ports, swarmnet.PortSpec.IsOneFamily) { // an older manager would open both families
		level = max(level, swarmnet.OneFamilyLevel)
	}
	if s.Task.HasPlaceholders() { // they are new texts in old fields
		return max(level, swarmnet.NamesLevel)
	}
	return level
}

// LeftOutBelow returns the level below which the managers leave out the field at a valid path of a service's update
// mask, or 0.
func LeftOutBelow(path string) uint32 {
	m := new(pb.ServiceSpec).ProtoReflect().Descriptor()
	for name := range strings.SplitSeq(path, ".") {
		f := m.Fields().ByName(protoreflect.Name(name))
		if proto.GetExtension(f.Options(), pb.E_LeftOut).(bool) {
			return proto.GetExtension(f.Options(), pb.E_Level).(uint32)
		}
		m = f.Message()
	}
	return 0
}

// ofMessage returns the highest level of the fields and enum values in m. Fields that may be left out do not count.
func ofMessage(m protoreflect.Message) (level uint32) {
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
