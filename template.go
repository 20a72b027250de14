package swarmnet

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"
)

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
