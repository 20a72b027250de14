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
	fmt.Fprintf(p, "\n## Service %s\n\n%s\n| method | request | response |\n|---|---|---|\n", s.Name(), p.introduction(s))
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

// introduction returns the comment of a service. On the second page it omits what that page's opening says.
func (p *page) introduction(s protoreflect.ServiceDescriptor) string {
	if p.otherFile == "" {
		return comment(s)
	}
	var paragraphs []string
	for text := range strings.SplitSeq(comment(s), "\n\n") {
		if text = strings.TrimSpace(asControl.ReplaceAllString(line(text), "")); text != "" {
			paragraphs = append(paragraphs, wrap(text, ""))
		}
	}
	return strings.Join(paragraphs, "\n")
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

// entry is a field or a value of an enumeration. A value has no type.
type entry struct{ name, typ, text string }

// label returns the entry without its comment.
func (e entry) label() string {
	if e.typ == "" {
		return e.name
	}
	return e.name + " (" + e.typ + ")"
}

// describeFields writes the fields whose comments say something of their own, and then names the others.
func (p *page) describeFields(m protoreflect.MessageDescriptor) {
	var described []entry
	var plain, paging []string
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		e := entry{"`" + string(f.Name()) + "`", p.typeOf(f), line(comment(f))}
		switch whole := fmt.Sprintf("%s %s %s", f.Name(), e.typ, e.text); {
		case usualPaging.MatchString(whole):
			paging = append(paging, e.name)
		case commonField.MatchString(whole), restates(e.text, string(f.Name()), string(m.Name()), typeName(f)):
			plain = append(plain, e.label())
		default:
			described = append(described, e)
		}
	}
	p.describeEntries(described, "| field | type | |\n|---|---|---|\n")
	if len(plain) > 0 {
		lead := "Fields: "
		if len(described) > 0 {
			lead = "Other fields: "
		}
		p.WriteString("\n" + wrap(lead+strings.Join(plain, ", "), ""))
	}
	if len(paging) > 0 {
		fmt.Fprintf(p, "\n[Paging](%s#paging): %s\n", p.otherFile, strings.Join(paging, ", "))
	}
}

func (p *page) describeValues(e protoreflect.EnumDescriptor) {
	var values []entry
	for i := range e.Values().Len() {
		v := e.Values().Get(i)
		if v.Number() == 0 && comment(v) == "" && strings.HasSuffix(string(v.Name()), "_UNSPECIFIED") {
			continue
		}
		values = append(values, entry{name: fmt.Sprintf("`%s` = %d", v.Name(), v.Number()), text: line(comment(v))})
	}
	p.describeEntries(values, "| value | |\n|---|---|\n")
}

// describeEntries writes a table with the header, or a list if there are only one or two entries.
func (p *page) describeEntries(entries []entry, header string) {
	if len(entries) == 0 {
		return
	}
	p.WriteString("\n")
	if len(entries) <= 2 {
		for _, e := range entries {
			p.WriteString(wrap("- "+e.label()+": "+e.text, "  "))
		}
		return
	}
	p.WriteString(header)
	for _, e := range entries {
		if e.typ == "" {
			fmt.Fprintf(p, "| %s | %s |\n", e.name, e.text)
		} else {
			fmt.Fprintf(p, "| %s | %s | %s |\n", e.name, e.typ, e.text)
		}
	}
}

// typeName returns the name of a field's message or enumeration, or "" for a scalar.
func typeName(f protoreflect.FieldDescriptor) string {
	switch {
	case f.Message() != nil:
		return string(f.Message().Name())
	case f.Enum() != nil:
		return string(f.Enum().Name())
	}
	return ""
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
var obvious = regexp.MustCompile(
	`^(has no fields|is empty|is the result of \w+|has the user's settings of an? \w+)\.\n$`)

// summary returns the comment of a type without its subject, which is the heading above it.
func summary(d protoreflect.Descriptor) string {
	text, named := strings.CutPrefix(comment(d), string(d.Name())+" ")
	if !named {
		return text
	}
	text = strings.Replace(text, " Without filters, it selects all.", "", 1) // see the section "Rules" of api.md
	if obvious.MatchString(text) || restates(text, string(d.Name())) {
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

// unbreakable matches a word with the following ones that must not begin a line, because Markdown would take them for
// the start of a list, a heading or a quote.
var unbreakable = regexp.MustCompile(`\S+( (\d+[.)]|[-+*#>])\S*)*`)

// wrap breaks a text into lines of at most 120 characters, and indents all but the first.
func wrap(text, indent string) string {
	words := unbreakable.FindAllString(text, -1)
	done, last := "", words[0]
	for _, word := range words[1:] {
		if len(last)+1+len(word) > 120 {
			done, last = done+last+"\n", indent+word
		} else {
			last += " " + word
		}
	}
	return done + last + "\n"
}
