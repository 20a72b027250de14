package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// reference describes the methods that administrators may call, and all messages and enumerations that they use.
func reference(files *protoregistry.Files) string {
	var services []protoreflect.ServiceDescriptor
	files.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			if s := f.Services().Get(i); len(publicMethods(s)) > 0 {
				services = append(services, s)
			}
		}
		return true
	})
	slices.SortFunc(services, byName)

	var out strings.Builder
	used := types{}
	for _, s := range services {
		fmt.Fprintf(&out, "\n## Service %s\n\n%s\n| method | request | response |\n|---|---|---|\n", s.Name(), comment(s))
		for _, m := range publicMethods(s) {
			used.add(m.Input())
			used.add(m.Output())
			request, response := link(m.Input()), link(m.Output())
			if m.IsStreamingClient() {
				request = "stream of " + request
			}
			if m.IsStreamingServer() {
				response = "stream of " + response
			}
			fmt.Fprintf(&out, "| **%s** %s | %s | %s |\n", m.Name(), line(strings.TrimPrefix(comment(m), string(m.Name())+" ")),
				request, response)
		}
	}

	out.WriteString("\n## Messages\n")
	for _, d := range used.sorted() {
		fmt.Fprintf(&out, "\n### %s\n\n%s\n", title(d), comment(d))
		switch d := d.(type) {
		case protoreflect.MessageDescriptor:
			describeFields(&out, d)
		case protoreflect.EnumDescriptor:
			describeValues(&out, d)
		}
	}
	return out.String()
}

func publicMethods(s protoreflect.ServiceDescriptor) []protoreflect.MethodDescriptor {
	var methods []protoreflect.MethodDescriptor
	for i := range s.Methods().Len() {
		m := s.Methods().Get(i)
		callers, _ := proto.GetExtension(m.Options(), pb.E_Allow).([]pb.Caller)
		if slices.Contains(callers, pb.Caller_CALLER_ADMIN) {
			methods = append(methods, m)
		}
	}
	return methods
}

func describeFields(out *strings.Builder, m protoreflect.MessageDescriptor) {
	if m.Fields().Len() == 0 {
		return
	}
	out.WriteString("| field | type | |\n|---|---|---|\n")
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		fmt.Fprintf(out, "| `%s` | %s | %s |\n", f.Name(), typeOf(f), line(comment(f)))
	}
}

func describeValues(out *strings.Builder, e protoreflect.EnumDescriptor) {
	out.WriteString("| value | |\n|---|---|\n")
	for i := range e.Values().Len() {
		v := e.Values().Get(i)
		fmt.Fprintf(out, "| `%s` = %d | %s |\n", v.Name(), v.Number(), line(comment(v)))
	}
}

func typeOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "map of " + typeOf(f.MapKey()) + " to " + typeOf(f.MapValue())
	case f.IsList():
		return "list of " + elementOf(f)
	}
	return elementOf(f)
}

func elementOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.Message() != nil:
		return link(f.Message())
	case f.Enum() != nil:
		return link(f.Enum())
	}
	return f.Kind().String()
}

// types is the set of messages and enumerations that a reader of the methods meets.
type types map[protoreflect.FullName]protoreflect.Descriptor

func (t types) add(d protoreflect.Descriptor) {
	if !ours(d) || t[d.FullName()] != nil {
		return
	}
	if m, ok := d.(protoreflect.MessageDescriptor); ok {
		if !m.IsMapEntry() {
			t[m.FullName()] = m
		}
		for i := range m.Fields().Len() {
			if f := m.Fields().Get(i); f.Message() != nil {
				t.add(f.Message())
			} else if f.Enum() != nil {
				t.add(f.Enum())
			}
		}
		return
	}
	t[d.FullName()] = d
}

func (t types) sorted() []protoreflect.Descriptor {
	return slices.SortedFunc(maps.Values(t), byName)
}

func byName[D protoreflect.Descriptor](a, b D) int { return cmp.Compare(a.FullName(), b.FullName()) }

func ours(d protoreflect.Descriptor) bool { return d.ParentFile().Package() == "swarmnet.v1" }

// title is the name of a type within the package.
func title(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), string(d.ParentFile().Package())+".")
}

func link(d protoreflect.Descriptor) string {
	if !ours(d) {
		return "`" + string(d.FullName()) + "`"
	}
	anchor := strings.ToLower(strings.ReplaceAll(title(d), ".", ""))
	return "[" + title(d) + "](#" + anchor + ")"
}

func comment(d protoreflect.Descriptor) string {
	var out strings.Builder
	for l := range strings.Lines(d.ParentFile().SourceLocations().ByDescriptor(d).LeadingComments) {
		out.WriteString(strings.TrimPrefix(l, " "))
	}
	return out.String()
}

// line makes the text fit into a cell of a table.
func line(s string) string {
	return strings.ReplaceAll(strings.Join(strings.Fields(s), " "), "|", "\\|")
}
