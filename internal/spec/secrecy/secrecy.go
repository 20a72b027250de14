// Package secrecy hides the fields of messages that have the option secrecy in the proto files.
package secrecy

import (
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet/internal/spec/redact"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Of returns the option of a field.
func Of(f protoreflect.FieldDescriptor) pb.Secrecy {
	known, ok := byField.Load(f)
	if !ok {
		known = proto.GetExtension(f.Options(), pb.E_Secrecy)
		byField.Store(f, known)
	}
	return known.(pb.Secrecy)
}

// byField caches the results of Of, because reading an option costs more than all the rest of hiding.
var byField sync.Map

// Marked reports whether a field or a part of it is secret.
func Marked(f protoreflect.FieldDescriptor) bool { return Of(f) != pb.Secrecy_SECRECY_UNSPECIFIED }

// HasArguments reports whether the secret of a field is the arguments of a command.
func HasArguments(f protoreflect.FieldDescriptor) bool { return Of(f) >= pb.Secrecy_SECRECY_ARGUMENTS }

// Hide hides all secrets in m and in the messages within it.
func Hide(m proto.Message) { hider{last: pb.Secrecy_SECRECY_COMMAND}.hide(m.ProtoReflect()) }

// HideExcept is like Hide, but keeps all secrets in the messages for which isShown is true.
func HideExcept(m proto.Message, isShown func(proto.Message) bool) {
	hider{last: pb.Secrecy_SECRECY_COMMAND, isShown: isShown}.hide(m.ProtoReflect())
}

// HideValues is like Hide, but keeps the arguments of commands.
func HideValues(m proto.Message) { hider{last: pb.Secrecy_SECRECY_VALUES}.hide(m.ProtoReflect()) }

// HideWhole is like Hide, but keeps arguments and the values of variables.
func HideWhole(m proto.Message) { hider{last: pb.Secrecy_SECRECY_WHOLE}.hide(m.ProtoReflect()) }

// hider hides the secrets of all kinds up to last.
type hider struct {
	last    pb.Secrecy
	isShown func(proto.Message) bool // may be nil
}

func (h hider) hide(m protoreflect.Message) {
	if h.isShown != nil && h.isShown(m.Interface()) {
		return
	}
	for f, v := range m.Range {
		switch s := Of(f); {
		case s > h.last:
		case s == pb.Secrecy_SECRECY_WHOLE:
			m.Clear(f)
		case s == pb.Secrecy_SECRECY_COMMAND && !f.IsList():
			m.Set(f, protoreflect.ValueOfString(redact.Query(v.String())))
		case s != pb.Secrecy_SECRECY_UNSPECIFIED:
			hidden := m.NewField(f) // the old list may share its memory with the state
			for _, word := range publicWords(s, v.List()) {
				hidden.List().Append(protoreflect.ValueOfString(word))
			}
			m.Set(f, hidden)
		case f.Message() == nil, f.IsMap() && f.MapValue().Message() == nil:
		case f.IsMap():
			for _, e := range v.Map().Range {
				h.hide(e.Message())
			}
		case f.IsList():
			for i := range v.List().Len() {
				h.hide(v.List().Get(i).Message())
			}
		default:
			h.hide(v.Message())
		}
	}
}

// publicWords returns the words that replace a list with a secret. The list is not empty.
func publicWords(s pb.Secrecy, list protoreflect.List) (words []string) {
	switch s {
	case pb.Secrecy_SECRECY_VALUES:
		for i := range list.Len() {
			key, _, _ := strings.Cut(list.Get(i).String(), "=")
			words = append(words, key+"="+model.Hidden)
		}
		return words
	case pb.Secrecy_SECRECY_COMMAND:
		words = []string{redact.Program(list.Get(0).String())}
		if list.Len() == 1 {
			return words
		}
	}
	return append(words, model.Hidden)
}
