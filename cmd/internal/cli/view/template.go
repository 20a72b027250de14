package view

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"
)

// Template prints Values. It looks fields up itself, because text/template cannot do three things: list the existing
// fields in an error, let only labels be absent, and give fields to a text. `.State` is such a text: it equals
// "running", and Docker's users ask for `.State.Running`.
type Template struct {
	t       *template.Template
	details map[word]any // of the value that is being printed
}

// word is a text with fields. Equal words of one value have the same fields.
type word string

// fieldError is the error for a field that does not exist.
type fieldError string

func (e fieldError) Error() string { return string(e) }

const fieldFunc = "field"

// NewTemplate takes over a parsed template.
func NewTemplate(t *template.Template) *Template {
	out := &Template{t: t}
	t.Funcs(template.FuncMap{fieldFunc: out.field})
	for _, part := range t.Templates() {
		rewrite(part.Root)
	}
	return out
}

// Execute prints a value.
func (t *Template) Execute(w io.Writer, v Value) error {
	t.details = map[word]any{}
	err := t.t.Execute(w, t.plain(v))
	if missing, ok := errors.AsType[fieldError](err); ok {
		return missing
	}
	return err
}

// plain returns a value as maps, slices and scalars.
func (t *Template) plain(v Value) any {
	switch x := v.v.(type) {
	case string:
		if v.detail != nil {
			t.details[word(x)] = t.plain(Value{v: v.detail})
			return word(x)
		}
	case []Value:
		if v.null {
			return []any(nil)
		}
		out := make([]any, len(x))
		for i, e := range x {
			out[i] = t.plain(e)
		}
		return out
	case []Field:
		switch {
		case v.marker:
			return struct{}{}
		case v.null && v.labels:
			return map[string]string(nil)
		case v.null:
			return map[string]any(nil)
		case v.labels:
			out := make(map[string]string, len(x))
			for _, f := range x {
				out[f.Name] = fmt.Sprint(f.Value.v)
			}
			return out
		}
		out := make(map[string]any, len(x))
		for _, f := range x {
			out[f.Name] = t.plain(f.Value)
		}
		return out
	}
	return v.v
}

// field returns the value at a path such as Spec.Name.
func (t *Template) field(v any, path string) (any, error) {
	at := ""
	for name := range strings.SplitSeq(path, ".") {
		at += "." + name
		if w, ok := v.(word); ok {
			v = t.details[w]
		}
		var why string
		switch x := v.(type) {
		case map[string]string:
			v = x[name]
			continue
		case map[string]any:
			if e, ok := x[name]; ok {
				v = e
				continue
			}
			why = "there are ." + strings.Join(slices.Sorted(maps.Keys(x)), " .")
			if len(x) == 0 {
				why = "its parent is empty"
			}
		case []any:
			why = "its parent is a list: use range or index"
		case nil:
			why = "its parent is null: test that with if"
		default:
			why = "its parent is a single value"
		}
		return nil, fieldError("there is no field " + at + "; " + why)
	}
	return v, nil
}

// rewrite replaces each access to a field by a call of fieldFunc, and returns the new node.
func rewrite(node parse.Node) parse.Node {
	switch n := node.(type) {
	case *parse.FieldNode:
		return fieldCall(&parse.DotNode{Pos: n.Pos}, n.Ident)
	case *parse.ChainNode:
		return fieldCall(rewrite(n.Node), n.Field)
	case *parse.VariableNode:
		if path := n.Ident[1:]; len(path) > 0 {
			n.Ident = n.Ident[:1]
			return fieldCall(n, path)
		}
	case *parse.ListNode:
		if n != nil {
			rewriteAll(n.Nodes...)
		}
	case *parse.PipeNode:
		if n != nil {
			for _, cmd := range n.Cmds {
				rewriteAll(cmd.Args...)
			}
		}
	case *parse.ActionNode:
		rewrite(n.Pipe)
	case *parse.TemplateNode:
		rewrite(n.Pipe)
	case *parse.IfNode:
		rewriteAll(n.Pipe, n.List, n.ElseList)
	case *parse.RangeNode:
		rewriteAll(n.Pipe, n.List, n.ElseList)
	case *parse.WithNode:
		rewriteAll(n.Pipe, n.List, n.ElseList)
	}
	return node
}

func rewriteAll(nodes ...parse.Node) {
	for i, n := range nodes {
		nodes[i] = rewrite(n)
	}
}

func fieldCall(of parse.Node, names []string) parse.Node {
	pos, path := of.Position(), strings.Join(names, ".")
	call := &parse.CommandNode{NodeType: parse.NodeCommand, Pos: pos, Args: []parse.Node{
		parse.NewIdentifier(fieldFunc).SetPos(pos), of,
		&parse.StringNode{NodeType: parse.NodeString, Pos: pos, Quoted: strconv.Quote(path), Text: path},
	}}
	return &parse.PipeNode{NodeType: parse.NodePipe, Pos: pos, Cmds: []*parse.CommandNode{call}}
}
