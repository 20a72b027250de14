package secrets

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"

	"github.com/swarmnet/swarmnet"
)

const (
	maxResult = 4 << 20 // bytes
	maxSteps  = 10_000_000
)

var errTooLong = fmt.Errorf("it does not end, or its result has more than %d MiB", maxResult>>20)

// CheckTemplate returns an error if the newest version of a secret or a config is a template that cannot be parsed.
func CheckTemplate(s swarmnet.Secret) error {
	if !s.Newest().Templated {
		return nil
	}
	r := rendering{confidential: s.Kind == swarmnet.KindSecret}
	if _, err := r.parse(s.Newest().Data); err != nil {
		return fmt.Errorf("%s %s is no Go template: %w", s.Kind, s.Name, err)
	}
	return nil
}

// rendering is one execution of a template for a task.
type rendering struct {
	task     swarmnet.Task
	versions []swarmnet.SecretVersion
	// confidential is set if an error could quote a secret or the value of a variable.
	confidential bool
	// fault is an error of a function that quotes only the template.
	fault  error
	text   string
	result []byte
	steps  int
}

func (r *rendering) parse(text []byte) (*template.Template, error) {
	r.text = string(text)
	t, err := template.New("").Option("missingkey=zero").Funcs(template.FuncMap{
		"env":    r.env,
		"secret": func(target string) (string, error) { return r.content(swarmnet.KindSecret, target) },
		"config": func(target string) (string, error) { return r.content(swarmnet.KindConfig, target) },
		"join":   func(separator string, texts ...string) string { return strings.Join(texts, separator) },
	}).Parse(r.text)
	return t, r.explain(err)
}

func (r *rendering) render(text []byte, on swarmnet.Node) ([]byte, error) {
	secret := r.confidential
	t, err := r.parse(text)
	if err != nil {
		return nil, err
	}
	for _, part := range t.Templates() {
		countSteps(part.Root)
	}
	switch err := t.Execute(r, r.task.TemplateData(on)); {
	case errors.Is(err, errTooLong):
		return nil, errTooLong
	case r.fault != nil && !secret:
		return nil, r.fault
	default:
		return r.result, r.explain(err)
	}
}

// explain rewords an error of package template, which has the form "template: :LINE[:COLUMN]: CAUSE".
func (r *rendering) explain(err error) error {
	if err == nil {
		return nil
	}
	place, cause, _ := strings.Cut(strings.TrimPrefix(err.Error(), "template: :"), ": ")
	line := place[:len(place)-len(strings.TrimLeft(place, "0123456789"))]
	if r.confidential {
		cause = "the cause is not shown, because it may quote a secret"
	}
	return fmt.Errorf("line %s: %s", cmp.Or(line, "1"), strings.TrimPrefix(cause, `executing "" `))
}

func (r *rendering) env(name string) string {
	r.confidential = true
	for _, e := range slices.Backward(r.task.Spec.Env) {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}

// content returns the content of a secret or a config of the task. Docker finds it by its target, as the user gave it.
// A name is accepted, too.
func (r *rendering) content(kind swarmnet.SecretKind, target string) (string, error) {
	dir := swarmnet.ConfigsDir
	if kind == swarmnet.KindSecret {
		r.confidential, dir = true, swarmnet.SecretsDir
	}
	i := slices.IndexFunc(r.task.Spec.Secrets, func(ref swarmnet.SecretRef) bool {
		return ref.Kind == kind && (ref.Target == path.Join("/", target) || ref.Target == path.Join(dir, target))
	})
	if i < 0 {
		i = slices.IndexFunc(r.task.Spec.Secrets, func(ref swarmnet.SecretRef) bool {
			return ref.Kind == kind && ref.Name == target
		})
	}
	if i >= 0 {
		return string(r.versions[i].Data), nil
	}
	if strings.Contains(r.text, `"`+target+`"`) { // otherwise it was computed, perhaps from a secret
		r.fault = fmt.Errorf("the service has no %s %q", kind, target)
	}
	return "", fmt.Errorf("the service has no such %s", kind)
}

// Write takes the result. Each pass of a loop calls it, see countSteps.
func (r *rendering) Write(p []byte) (int, error) {
	if r.steps++; r.steps > maxSteps || len(r.result)+len(p) > maxResult {
		return 0, errTooLong
	}
	r.result = append(r.result, p...)
	return len(p), nil
}

// countSteps adds an empty text to each list of a template, so that a loop without output calls Write, too.
func countSteps(list *parse.ListNode) {
	if list == nil {
		return
	}
	for _, n := range list.Nodes {
		var b parse.BranchNode
		switch n := n.(type) {
		case *parse.IfNode:
			b = n.BranchNode
		case *parse.RangeNode:
			b = n.BranchNode
		case *parse.WithNode:
			b = n.BranchNode
		}
		countSteps(b.List)
		countSteps(b.ElseList)
	}
	list.Nodes = slices.Insert(list.Nodes, 0, parse.Node(&parse.TextNode{NodeType: parse.NodeText}))
}
