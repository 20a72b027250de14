package view

import (
	"strings"
	"testing"
	"text/template"
)

type object = map[string]any

func execute(text string) string {
	own := object{"State": "running", "Labels": map[string]string{"a": "b"}, "List": []object{{"N": 1}}, "Null": nil}
	t, err := template.New("").Parse(text)
	var b strings.Builder
	if err == nil {
		err = NewTemplate(t).Execute(&b, Of(own).With(Of(object{"State": object{"Pid": 7}, "List": 1, "New": 2})))
	}
	if err != nil {
		return err.Error()
	}
	return b.String()
}

var templates = map[string]string{
	`{{.State}} {{.State.Pid}} {{eq .State "running"}} {{.New}}`: "running 7 true 2",
	`{{with .State}}{{.}} {{.Pid}}{{end}}`:                       "running 7",
	`{{range $e := .List}}{{$e.N}}{{$.State.Pid}}{{end}}`:        "17",
	`{{if .Null}}{{else}}{{.State.Pid}}{{end}} {{not .Null}}`:    "7 true",
	`{{define "x"}}{{.Pid}}{{end}}{{template "x" .State}}`:       "7",
	`{{.Labels.a}}{{.Labels.x}}{{index .Labels "x"}}`:            "b",

	`{{(index .List 0).M}}`: "there is no field .M; there are .N",
	`{{.State.X}}`:          "there is no field .State.X; there are .Pid",
	`{{.List.N}}`:           "there is no field .List.N; its parent is a list: use range or index",
	`{{.Null.N}}`:           "there is no field .Null.N; its parent is null: test that with if",
}

func TestTemplate(t *testing.T) {
	for text, want := range templates {
		if got := execute(text); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

// No template causes a panic.
func FuzzTemplate(f *testing.F) {
	for text := range templates {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !strings.Contains(text, "range") || !strings.ContainsAny(text, "0123456789'") { // such a loop may be endless
			execute(text)
		}
	})
}
