package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// reference describes the methods that administrators may call, and all messages and enumerations that they use. It
// returns the page for Control and the page for the other services, which links to controlFile for shared types.
func reference(files *protoregistry.Files, controlFile string) (control, others string) {
	var first, rest []protoreflect.ServiceDescriptor
	files.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			switch s := f.Services().Get(i); {
			case s.FullName() == "swarmnet.v1.Control":
				first = append(first, s)
			case len(publicMethods(s)) > 0:
				rest = append(rest, s)
			}
		}
		return true
	})
	slices.SortFunc(rest, byName)

	controlPage := page{}
	otherPage := page{elsewhere: typesOf(first), otherFile: controlFile}
	return controlPage.describe(first), otherPage.describe(rest)
}

// page is the generated part of a page.
type page struct {
	strings.Builder
	elsewhere types // types that otherFile describes
	otherFile string
}

// describe returns the sections of some services, and of their types.
func (p *page) describe(services []protoreflect.ServiceDescriptor) string {
	for _, s := range services {
		p.describeService(s)
	}
	p.WriteString("\n## Messages\n")
	for _, d := range typesOf(services).sorted() {
		if p.elsewhere[d.FullName()] != nil || isEmpty(d) {
			continue
		}
		fmt.Fprintf(p, "\n### %s\n", title(d))
		if text := summary(d); text != "" {
			p.WriteString("\n" + text)
		}
		switch d := d.(type) {
		case protoreflect.MessageDescriptor:
			p.describeFields(d)
		case protoreflect.EnumDescriptor:
			p.describeValues(d)
		}
	}
	return p.String()
}

// describeService writes the table of a service's methods. The Makefile's target apidiff reads its heading and rows.
func (p *page) describeService(s protoreflect.ServiceDescriptor) {
	fmt.Fprintf(p, "\n## Service %s\n\n%s\n| method | request | response |\n|---|---|---|\n", s.Name(), comment(s))
	for _, m := range publicMethods(s) {
		request, response := p.link(m.Input()), p.link(m.Output())
		if m.IsStreamingClient() {
			request = "stream of " + request
		}
		if m.IsStreamingServer() {
			response = "stream of " + response
		}
		text := line(strings.TrimPrefix(comment(m), string(m.Name())+" "))
		fmt.Fprintf(p, "| **%s** %s | %s | %s |\n", m.Name(), text, request, response)
	}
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

// usualPaging matches the fields that the section "Paging" of api.md describes. One with another comment keeps its row.
var usualPaging = regexp.MustCompile(`^(` + strings.Join([]string{
	`page_size uint32 Maximum number of \w+ in the answer\. 0: all( \w+)?`,
	`page_token string Token from the previous page\. Empty: the first page`,
	`next_page_token string Token for the next page\. Empty: this is the last page`,
	`revision uint64 Revision of the list`,
}, "|") + `)\.$`)

func (p *page) describeFields(m protoreflect.MessageDescriptor) {
	var paging []string
	header := "\n| field | type | |\n|---|---|---|\n"
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		text := line(comment(f))
		if usualPaging.MatchString(fmt.Sprintf("%s %s %s", f.Name(), p.typeOf(f), text)) {
			paging = append(paging, "`"+string(f.Name())+"`")
			continue
		}
		fmt.Fprintf(p, "%s| `%s` | %s | %s |\n", header, f.Name(), p.typeOf(f), text)
		header = ""
	}
	if len(paging) > 0 {
		fmt.Fprintf(p, "\n[Paging](%s#paging): %s\n", p.otherFile, strings.Join(paging, ", "))
	}
}

func (p *page) describeValues(e protoreflect.EnumDescriptor) {
	p.WriteString("\n| value | |\n|---|---|\n")
	for i := range e.Values().Len() {
		v := e.Values().Get(i)
		if v.Number() == 0 && comment(v) == "" && strings.HasSuffix(string(v.Name()), "_UNSPECIFIED") {
			continue
		}
		fmt.Fprintf(p, "| `%s` = %d | %s |\n", v.Name(), v.Number(), line(comment(v)))
	}
}

func (p *page) typeOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "map of " + p.typeOf(f.MapKey()) + " to " + p.typeOf(f.MapValue())
	case f.IsList():
		return "list of " + p.elementOf(f)
	}
	return p.elementOf(f)
}

func (p *page) elementOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.Message() != nil:
		return p.link(f.Message())
	case f.Enum() != nil:
		return p.link(f.Enum())
	}
	return f.Kind().String()
}

// link returns the name of a type, as a link if it has a section.
func (p *page) link(d protoreflect.Descriptor) string {
	if !ours(d) {
		return "`" + string(d.FullName()) + "`"
	}
	if isEmpty(d) {
		return title(d)
	}
	target := "#" + strings.ToLower(strings.ReplaceAll(title(d), ".", ""))
	if p.elsewhere[d.FullName()] != nil {
		target = p.otherFile + target
	}
	return "[" + title(d) + "](" + target + ")"
}

// isEmpty reports whether a type is a message with neither fields nor a summary.
func isEmpty(d protoreflect.Descriptor) bool {
	m, ok := d.(protoreflect.MessageDescriptor)
	return ok && m.Fields().Len() == 0 && summary(m) == ""
}

// obvious matches the comments that add nothing to the name and the fields of a message.
var obvious = regexp.MustCompile(`^(has no fields|is empty|is the result of \w+)\.\n$`)

// summary returns the comment of a type without its subject, which is the heading above it.
func summary(d protoreflect.Descriptor) string {
	text, named := strings.CutPrefix(comment(d), string(d.Name())+" ")
	if !named {
		return text
	}
	if obvious.MatchString(text) {
		return ""
	}
	text = strings.TrimPrefix(strings.TrimPrefix(text, "is "), "are ")
	return strings.ToUpper(text[:1]) + text[1:]
}

// types is the set of messages and enumerations that a reader of the methods meets.
type types map[protoreflect.FullName]protoreflect.Descriptor

func typesOf(services []protoreflect.ServiceDescriptor) types {
	t := types{}
	for _, s := range services {
		for _, m := range publicMethods(s) {
			t.add(m.Input())
			t.add(m.Output())
		}
	}
	return t
}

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
