// Package secrecy hides the fields of messages that have the option secrecy in the proto files.
package secrecy

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Of returns the option of a field.
func Of(f protoreflect.FieldDescriptor) pb.Secrecy {
	return proto.GetExtension(f.Options(), pb.E_Secrecy).(pb.Secrecy)
}

// Marked reports whether a field or a part of it is secret.
func Marked(f protoreflect.FieldDescriptor) bool { return Of(f) != pb.Secrecy_SECRECY_UNSPECIFIED }

// Hide hides all secrets in m and in the messages within it.
func Hide(m proto.Message) { hide(m.ProtoReflect(), true) }

// HideWhole is like Hide, but keeps the fields of which only the values are secret.
func HideWhole(m proto.Message) { hide(m.ProtoReflect(), false) }

func hide(m protoreflect.Message, values bool) {
	for f, v := range m.Range {
		switch s := Of(f); {
		case s == pb.Secrecy_SECRECY_WHOLE:
			m.Clear(f)
		case s == pb.Secrecy_SECRECY_VALUES && values:
			hidden := m.NewField(f) // the old list may share its memory with the state
			for i := range v.List().Len() {
				key, _, _ := strings.Cut(v.List().Get(i).String(), "=")
				hidden.List().Append(protoreflect.ValueOfString(key + "=" + model.Hidden))
			}
			m.Set(f, hidden)
		case f.Message() == nil, f.IsMap() && f.MapValue().Message() == nil:
		case f.IsMap():
			for _, e := range v.Map().Range {
				hide(e.Message(), values)
			}
		case f.IsList():
			for i := range v.List().Len() {
				hide(v.List().Get(i).Message(), values)
			}
		default:
			hide(v.Message(), values)
		}
	}
}
