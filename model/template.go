package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"
)

// The hostname, the environment, the labels and the sources of mounts of a service's tasks may contain placeholders,
// written like those of Docker. All other text stays as it is, so that a variable can hold a program's own template.
const placeholders = "{{.Service.ID}}, {{.Service.Name}}, {{.Task.ID}}, {{.Task.Name}}, {{.Task.Slot}}, " +
	"{{.Node.ID}}, {{.Node.Hostname}}, {{.Node.Platform.OS}} and {{.Node.Platform.Architecture}}"

// placeholder returns the value of a placeholder for the task on its node.
func (t Task) placeholder(name string, on Node) (string, bool) {
	t = t.asOfOrigin()
	switch name {
	case ".Service.ID":
		return string(t.Service), true
	case ".Service.Name":
		return t.ServiceName, true
	case ".Task.ID":
		return string(t.ID), true
	case ".Task.Name":
		return t.Name(), true
	case ".Task.Slot":
		if t.Slot == 0 { // a global service, as in the task's name
			return string(t.Node), true
		}
		return strconv.FormatUint(uint64(t.Slot), 10), true
	case ".Node.ID":
		return string(t.Node), true
	case ".Node.Hostname":
		return on.Description.Hostname, true
	case ".Node.Platform.OS":
		return on.Description.OS, true
	case ".Node.Platform.Architecture":
		return on.Description.Arch, true
	}
	return "", false
}

// expander returns a function that gives the result of a text's template, or else the text with its placeholders
// replaced.
func (t Task) expander(on Node, w *templateWork) func(string) string {
	return func(text string) string {
		if t.Spec.Templates {
			if result, ok := t.render(text, on, w); ok {
				return result
			}
		}
		return t.replace(text, on)
	}
}

func (t Task) replace(text string, on Node) string {
	if !strings.Contains(text, "{{") {
		return text
	}
	var out strings.Builder
	for piece := range strings.SplitAfterSeq(text, "}}") {
		if i := strings.LastIndex(piece, "{{"); i >= 0 && strings.HasSuffix(piece, "}}") {
			if value, ok := t.placeholder(strings.Trim(piece[i+2:len(piece)-2], " "), on); ok {
				piece = piece[:i] + value
			}
		}
		out.WriteString(piece)
	}
	return out.String()
}

func hasPlaceholder(text string) bool { return Task{}.replace(text, Node{}) != text }

// HasPlaceholder reports whether the source contains a placeholder.
func (m Mount) HasPlaceholder() bool { return hasPlaceholder(m.Source) }

// Sample returns the mount as some task of a service could get it.
func (m Mount) Sample() Mount {
	if isTemplate(m.Source, new(templateWork)) { // it may depend on the service's labels
		m.Source = map[MountType]string{MountBind: "/"}[m.Type] + "sample"
	}
	return ServiceSpec{Name: "sample", Task: TaskSpec{Mounts: []Mount{m}}}.sampleTask().Mounts[0]
}

// HasPlaceholders reports whether any setting contains a placeholder.
func (t TaskSpec) HasPlaceholders() bool {
	for _, value := range t.Labels {
		if hasPlaceholder(value) {
			return true
		}
	}
	return t.Templates || hasPlaceholder(t.Hostname) || slices.ContainsFunc(t.Env, hasPlaceholder) ||
		slices.ContainsFunc(t.Mounts, func(m Mount) bool {
			return m.HasPlaceholder() || m.Volume != nil && hasPlaceholder(m.Volume.Device+m.Volume.Options)
		})
}

// mapTexts returns the spec with f applied to each text that may have placeholders.
func (t TaskSpec) mapTexts(f func(string) string) TaskSpec {
	t.Hostname, t.Env, t.Labels = f(t.Hostname), slices.Clone(t.Env), maps.Clone(t.Labels)
	for i, e := range t.Env {
		t.Env[i] = f(e)
	}
	for _, name := range slices.Sorted(maps.Keys(t.Labels)) { // f may reach a limit
		t.Labels[name] = f(t.Labels[name])
	}
	t.Mounts = mapMounts(t.Mounts, f)
	return t
}

func mapMounts(all []Mount, f func(string) string) []Mount {
	out := slices.Clone(all)
	for i, m := range out {
		out[i].Source = cmp.Or(f(m.Source), m.Source) // without a name, the volume would end with its task
		if m.Volume != nil {
			v := *m.Volume
			v.Device, v.Options = f(v.Device), f(v.Options)
			out[i].Volume = &v
		}
	}
	return out
}

// mountsOn returns the task's mounts with the placeholders replaced. A node describes itself, so its values are
// restricted to the characters of a name.
func (t Task) mountsOn(n Node, w *templateWork) []Mount {
	for _, text := range []*string{&n.Description.Hostname, &n.Description.OS, &n.Description.Arch} {
		*text = FitHostname(*text)
	}
	return mapMounts(t.Spec.Mounts, t.expander(n, w))
}

// HostnameOn returns the hostname of the task's spec, with the placeholders replaced for its node.
func (t Task) HostnameOn(n Node) string {
	return FitHostname(t.expander(n, new(templateWork))(t.Spec.Hostname))
}

// SpecOn returns the task's spec with all placeholders replaced for its node.
func (t Task) SpecOn(n Node) TaskSpec {
	if !t.Spec.HasPlaceholders() {
		return t.Spec
	}
	s := t.Spec.mapTexts(t.expander(n, new(templateWork)))
	s.Hostname, s.Mounts = FitHostname(s.Hostname), t.mountsOn(n, new(templateWork))
	return s
}

// FitHostname returns a text as a valid hostname, or an empty one. It replaces other characters by '-', and cuts the
// name to 63 characters.
func FitHostname(s string) string {
	s = strings.Map(func(c rune) rune {
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '_' || c == '.' {
			return c
		}
		return '-'
	}, s)
	return strings.Trim(s[:min(len(s), 63)], "-_.")
}

// sample returns a task that the service could have, and its node.
func (s ServiceSpec) sample() (Task, Node) {
	id := DeriveID("sample")
	t := Task{ID: TaskID(id), Service: ServiceID(id), ServiceName: s.Name, Node: NodeID(id), Spec: s.Task}
	t.ServiceLabels = s.Labels
	if s.Mode.HasSlots() {
		t.Slot = max(1, s.Replicas)
	}
	return t, Node{Description: NodeDescription{Hostname: "node", OS: "linux", Arch: "amd64"}}
}

// sampleTask returns the spec with a hostname and mounts that a task could get, before FitHostname.
func (s ServiceSpec) sampleTask() TaskSpec {
	t, n := s.sample()
	t.Spec.Hostname, t.Spec.Mounts = t.expander(n, nil)(s.Task.Hostname), t.mountsOn(n, nil)
	return t.Spec
}

// Docker's templates are those of Go. Managers run them, too, so these have no loops, variables or calls of other
// templates, and their texts are bounded.

// maxTemplateText bounds the text that a template's functions return, and by which its result is longer than itself.
const maxTemplateText = 64 << 10

// maxTemplateWork bounds the sum of these texts for all templates of one task.
const maxTemplateWork = 256 << 10

// maxTemplateSize is the size of a service's whole spec. A longer text is not parsed, because the parser is recursive.
const maxTemplateSize = 128 << 10

var errTemplateText = errors.New("the text is too long")

// templateWork counts the bytes that the templates of one task have made. A nil pointer has no limit.
type templateWork struct{ bytes int64 }

func (w *templateWork) exceeded() bool { return w != nil && w.bytes > maxTemplateWork }

// add counts bytes, and reports whether they are within the limit.
func (w *templateWork) add(bytes int64) bool {
	if w != nil {
		w.bytes += max(bytes, 0)
	}
	return !w.exceeded()
}

type textFunc = func(string, ...string) (string, error)

// counted returns a function of templates that counts the results of f.
func (w *templateWork) counted(f textFunc) textFunc {
	return func(first string, rest ...string) (string, error) {
		result, err := f(first, rest...)
		if !w.add(int64(max(len(first), len(result)))) {
			return "", errTemplateText
		}
		return result, err
	}
}

// CheckTemplates returns an error if the templates of a task would make too much text. Call it before Validate for a
// spec from a request. Validate runs templates without this limit, because managers of all versions must agree on it.
func (s ServiceSpec) CheckTemplates() error {
	t, n := s.sample()
	var w templateWork
	s.Task.mapTexts(t.expander(n, &w))
	if w.exceeded() {
		return fmt.Errorf("the templates of service %s make more than %d KiB of text: keep large settings in a config",
			s.Name, maxTemplateWork>>10)
	}
	return nil
}

type templateData struct {
	Service struct {
		ID, Name string
		Labels   map[string]string
	}
	Node struct {
		ID, Hostname string
		Platform     struct{ Architecture, OS string }
	}
	Task struct{ ID, Name, Slot string }
}

// TemplateData returns the values of Docker's templates for the task on its node: .Service, .Node and .Task.
func (t Task) TemplateData(on Node) any {
	t = t.asOfOrigin()
	value := func(name string) string { v, _ := t.placeholder(name, on); return v }
	var d templateData
	d.Service.ID, d.Service.Name, d.Service.Labels = value(".Service.ID"), t.ServiceName, t.ServiceLabels
	d.Node.ID, d.Node.Hostname = value(".Node.ID"), on.Description.Hostname
	d.Node.Platform.Architecture, d.Node.Platform.OS = on.Description.Arch, on.Description.OS
	d.Task.ID, d.Task.Name, d.Task.Slot = value(".Task.ID"), t.Name(), value(".Task.Slot")
	return d
}

// UsesTemplates reports whether a setting has a template that is more than a placeholder, and needs Templates.
func (t TaskSpec) UsesTemplates() (uses bool) {
	var w templateWork
	t.mapTexts(func(text string) string {
		uses = uses || isTemplate(text, &w) || w.exceeded()
		return text
	})
	return uses
}

func isTemplate(text string, w *templateWork) bool {
	if !strings.Contains(text, "{{") {
		return false
	}
	t, n := ServiceSpec{Name: "sample"}.sample()
	result, ok := t.render(text, n, w)
	return ok && result != t.replace(text, n)
}

// render runs a template. It returns false for other text, such as a template that is meant for the task's program.
func (t Task) render(text string, on Node, w *templateWork) (string, bool) {
	mentions := func(s string) bool { return strings.Contains(text, s) }
	if !mentions("{{") || !slices.ContainsFunc([]string{".Service.", ".Node.", ".Task.", `"{{`, "`{{"}, mentions) {
		return "", false
	}
	// The parser searches all declared variables for each one that is used.
	searches := int64(strings.Count(text, ":=")) * int64(strings.Count(text, "$"))
	if len(text) > maxTemplateSize || !w.add(searches/64) {
		return "", false
	}
	functions := template.FuncMap{"join": w.counted(joinTexts), "printf": w.counted(formatTexts)}
	parsed, err := template.New("").Funcs(functions).Parse(text)
	if err != nil || len(parsed.Templates()) != 1 || !bounded(parsed.Root) {
		return "", false
	}
	out := boundedText{most: len(text) + maxTemplateText}
	err = parsed.Option("missingkey=zero").Execute(&out, t.TemplateData(on))
	return out.text.String(), w.add(int64(out.text.Len()-len(text))) && err == nil
}

// bounded reports whether the work for a part of a template is limited by its length.
func bounded(n parse.Node) bool {
	all := func(nodes ...parse.Node) bool {
		return !slices.ContainsFunc(nodes, func(n parse.Node) bool { return !bounded(n) })
	}
	switch n := n.(type) {
	case *parse.ListNode:
		return n == nil || all(n.Nodes...)
	case *parse.ActionNode:
		return bounded(n.Pipe)
	case *parse.IfNode:
		return all(n.Pipe, n.List, n.ElseList)
	case *parse.WithNode:
		return all(n.Pipe, n.List, n.ElseList)
	case *parse.PipeNode:
		return len(n.Decl) == 0 &&
			!slices.ContainsFunc(n.Cmds, func(c *parse.CommandNode) bool { return !all(c.Args...) })
	case *parse.IdentifierNode:
		return slices.Contains(strings.Fields("index slice len eq ne lt le gt ge and or not join printf"), n.Ident)
	case *parse.TextNode, *parse.FieldNode, *parse.VariableNode, *parse.DotNode, *parse.StringNode, *parse.NumberNode,
		*parse.BoolNode:
		return true
	}
	return false
}

// joinTexts is Docker's function join.
func joinTexts(separator string, texts ...string) (string, error) {
	size := 0
	for _, s := range texts {
		size += len(separator) + len(s)
	}
	if size > maxTemplateText {
		return "", errTemplateText
	}
	return strings.Join(texts, separator), nil
}

// formatTexts is printf for texts, with widths below 1000.
func formatTexts(format string, texts ...string) (string, error) {
	args := make([]any, len(texts))
	for i, s := range texts {
		args[i] = s
	}
	for _, verb := range strings.Split(format, "%")[1:] {
		if flags := verb[:len(verb)-len(strings.TrimLeft(verb, "+-# .*[]"+digits))]; len(flags) > 3 ||
			strings.ContainsAny(flags, "*[") {
			return "", errTemplateText
		}
	}
	if _, err := joinTexts("", append([]string{format}, texts...)...); err != nil {
		return "", err
	}
	return fmt.Sprintf(format, args...), nil
}

type boundedText struct {
	text strings.Builder
	most int
}

func (b *boundedText) Write(p []byte) (int, error) {
	if b.text.Len()+len(p) > b.most {
		return 0, errTemplateText
	}
	return b.text.Write(p)
}
