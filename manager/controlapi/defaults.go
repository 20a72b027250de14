package controlapi

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// fillDefaults sets the messages that a request's spec does not have to their defaults. A number that is 0 may also be
// absent, so it stays 0.
//
// old is the current spec, or nil for a new service. What is zero there stays zero: clients of older versions omit a
// zero that they have read, and a changed task spec would replace the tasks.
func fillDefaults(m, old *pb.ServiceSpec) {
	fill(m.ProtoReflect(), wire.ServiceSpecToProto(model.DefaultServiceSpec()).ProtoReflect(), old.ProtoReflect())
}

func fill(m, defaults, old protoreflect.Message) {
	defaults.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil || f.IsList() || f.IsMap():
		case m.Has(f):
			fill(m.Mutable(f).Message(), v.Message(), old.Get(f).Message())
		case old.IsValid() && proto.Size(old.Get(f).Message().Interface()) == 0:
		default:
			m.Set(f, protoreflect.ValueOfMessage(proto.Clone(v.Message().Interface()).ProtoReflect()))
		}
		return true
	})
}
