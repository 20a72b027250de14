package secrets

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/swarmnet/swarmnet/model"
)

// CheckTemplate returns an error if the newest version of a secret or a config is a template that cannot be parsed.
// The error is for the sender of the content, so it may quote a config.
func CheckTemplate(s model.Secret) error {
	if !s.Newest().Templated {
		return nil
	}
	r := rendering{meter: new(meter), confidential: s.Kind == model.KindSecret, forAuthor: true}
	defer r.close()
	if _, err := r.parse(s.Newest().Data); err != nil {
		return fmt.Errorf("%s %s is no Go template: %w", s.Kind, s.Name, err)
	}
	return nil
}

// rendering is one execution of a template for a task.
type rendering struct {
	*meter
	task     model.Task
	versions []model.SecretVersion
	// confidential is set if an error could quote a secret, another config or the value of a variable.
	confidential bool
	// forAuthor is set if an error may quote the template. Every role can read the error of a task.
	forAuthor bool
	// fault is an error of a function that quotes only a name.
	fault  error
	text   string
	result []byte
	read   map[int]string // contents, by their index in versions
}

func (r *rendering) parse(text []byte) (*template.Template, error) {
	r.text, r.read = string(text), map[int]string{}
	if err := r.admit(r.text); err != nil {
		return nil, err
	}
	t, err := template.New("").Option("missingkey=zero").Funcs(r.textFuncs()).Funcs(template.FuncMap{
		"env":    r.env,
		"secret": func(target string) (string, error) { return r.content(model.KindSecret, target) },
		"config": func(target string) (string, error) { return r.content(model.KindConfig, target) },
	}).Parse(r.text)
	return t, r.explain(err)
}

func (r *rendering) render(text []byte, on model.Node) ([]byte, error) {
	secret := r.confidential
	t, err := r.parse(text)
	if err != nil {
		return nil, err
	}
	if err := r.instrument(t); err != nil {
		return nil, err
	}
	switch err := t.Execute(r, r.task.TemplateData(on)); {
	case r.exceeded != nil:
		return nil, r.exceeded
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
	const hidden = "the cause is not shown, because it may quote a secret or a config"
	switch {
	case r.confidential:
		cause = hidden
	case !r.forAuthor:
		cause = cmp.Or(harmlessCause(cause), hidden)
	}
	return fmt.Errorf("line %s: %s", cmp.Or(line, "1"), cause)
}

// harmlessCause returns the part of an error that has no value in it, or "" for an unknown error.
func harmlessCause(cause string) string {
	known := regexp.MustCompile(`>: (can't evaluate field \w{1,64}|wrong number of args|wrong type for value|` +
		`range can't iterate|can't give argument to non-function|error calling [a-z]{2,8}\b)`)
	return strings.TrimPrefix(known.FindString(cause), ">: ")
}

func (r *rendering) env(name string) (string, error) {
	r.confidential = true
	if err := r.spend(len(r.task.Spec.Env)/searchesPerStep, len(name)); err != nil {
		return "", err
	}
	prefix := name + "="
	for _, e := range slices.Backward(r.task.Spec.Env) {
		if value, ok := strings.CutPrefix(e, prefix); ok {
			return value, nil
		}
	}
	return "", nil
}

// content returns the content of a secret or a config of the task. Docker finds it by its target, as the user gave it.
// A name is accepted, too.
func (r *rendering) content(kind model.SecretKind, target string) (string, error) {
	r.confidential = true
	if err := r.spend(len(r.versions)/searchesPerStep, len(target)); err != nil {
		return "", err
	}
	dir := model.ConfigsDir
	if kind == model.KindSecret {
		dir = model.SecretsDir
	}
	inRoot, inDir := path.Join("/", target), path.Join(dir, target)
	i := slices.IndexFunc(r.task.Spec.Secrets, func(ref model.SecretRef) bool {
		return ref.Kind == kind && (ref.Target == inRoot || ref.Target == inDir)
	})
	if i < 0 {
		i = slices.IndexFunc(r.task.Spec.Secrets, func(ref model.SecretRef) bool {
			return ref.Kind == kind && ref.Name == target
		})
	}
	if i >= 0 {
		if _, ok := r.read[i]; !ok && r.spend(0, len(r.versions[i].Data)) == nil {
			r.read[i] = string(r.versions[i].Data)
		}
		return r.read[i], r.exceeded
	}
	if strings.Contains(r.text, `"`+target+`"`) { // otherwise it was computed, perhaps from a secret
		r.fault = fmt.Errorf("the service has no %s %q", kind, target)
	}
	return "", fmt.Errorf("the service has no such %s", kind)
}

// Write takes the result.
func (r *rendering) Write(p []byte) (int, error) {
	if err := r.require(len(r.result)+len(p) <= maxResult, errTooLong); err != nil {
		return 0, err
	}
	if err := r.spend(0, len(p)); err != nil {
		return 0, err
	}
	r.result = append(r.result, p...)
	return len(p), nil
}
