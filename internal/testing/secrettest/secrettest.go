// Package secrettest makes messages with a secret in each field that has the option secrecy.
package secrettest

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/swarmnet/swarmnet/internal/spec/secrecy"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const secret = "0123456789-a-secret-of-32-bytes-"

// Shows reports whether a text has the secret, as such or as a list of bytes.
func Shows(text string) bool {
	return strings.Contains(text, secret) || strings.Contains(text, strings.Trim(fmt.Sprint([]byte(secret)), "[]"))
}

// Case is a message with the secret in one field.
type Case struct {
	Path    string
	Secrecy pb.Secrecy
	Message proto.Message
}

// Messages returns all messages of the proto files.
func Messages() (out []protoreflect.MessageDescriptor) {
	protoregistry.GlobalTypes.RangeMessages(func(m protoreflect.MessageType) bool {
		if d := m.Descriptor(); d.ParentFile().Package() == "swarmnet.v1" {
			out = append(out, d)
		}
		return true
	})
	return out
}

// Cases returns a case for each path from one of the messages to a secret field. It panics if there is none.
func Cases(messages ...protoreflect.MessageDescriptor) (out []Case) {
	var walk func(m protoreflect.MessageDescriptor, above []protoreflect.FieldDescriptor)
	walk = func(m protoreflect.MessageDescriptor, above []protoreflect.FieldDescriptor) {
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			switch path := append(slices.Clip(above), f); {
			case secrecy.Marked(f):
				out = append(out, newCase(path))
			case f.Message() != nil && !slices.Contains(above, f):
				walk(f.Message(), path)
			}
		}
	}
	for _, m := range messages {
		walk(m, nil)
	}
	if len(out) == 0 {
		panic("no field has the option secrecy")
	}
	return out
}

func newCase(path []protoreflect.FieldDescriptor) Case {
	root, _ := protoregistry.GlobalTypes.FindMessageByName(path[0].Parent().FullName())
	m, last := root.New(), path[len(path)-1]
	c := Case{Path: string(m.Descriptor().Name()), Secrecy: secrecy.Of(last), Message: m.Interface()}
	for _, f := range path[:len(path)-1] {
		c.Path += "." + string(f.Name())
		if f.IsList() {
			m = m.Mutable(f).List().AppendMutable().Message()
		} else {
			m = m.Mutable(f).Message()
		}
	}
	c.Path += "." + string(last.Name())
	v := protoreflect.ValueOfString(secret)
	switch {
	case c.Secrecy == pb.Secrecy_SECRECY_VALUES:
		v = protoreflect.ValueOfString("KEY=" + secret)
	case c.Secrecy == pb.Secrecy_SECRECY_COMMAND:
		v = protoreflect.ValueOfString("/program?" + secret) // a URL, or a command that was quoted as one word
	case last.Kind() == protoreflect.BytesKind:
		v = protoreflect.ValueOfBytes([]byte(secret))
	}
	if last.IsList() {
		m.Mutable(last).List().Append(v)
		if c.Secrecy == pb.Secrecy_SECRECY_COMMAND {
			m.Mutable(last).List().Append(protoreflect.ValueOfString(secret))
		}
	} else {
		m.Set(last, v)
	}
	return c
}
