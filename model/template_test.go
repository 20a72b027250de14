package model

import (
	"slices"
	"strings"
	"testing"
)

func TestPlaceholders(t *testing.T) {
	node := Node{Description: NodeDescription{Hostname: "büro 1", Arch: "arm64"}}
	for text, want := range map[string]string{
		"n-{{.Task.Slot}}":                        "n-2",
		"{{ .Service.Name }}{{.Task.ID}}":         "dbt",
		"{{.Node.Platform.Architecture}}":         "arm64",
		`{"id":{{.Task.Slot}}}`:                   `{"id":2}`,
		"{{.Level}} {{ {{.Task.Name}} {{}} }} {{": "{{.Level}} {{ db.2.t {{}} }} {{",
	} {
		task := Task{ID: "t", Service: "s", ServiceName: "db", Slot: 2}
		task.Spec = TaskSpec{Hostname: "{{.Node.Hostname}}", Env: []string{"A=" + text}, Labels: map[string]string{"a": text}}
		if got := task.SpecOn(node); got.Env[0] != "A="+want || got.Labels["a"] != want || got.Hostname != "b-ro-1" {
			t.Errorf("%s: got %q, %q, %q", text, got.Env, got.Labels, got.Hostname)
		}
		if task.Spec.Env[0] != "A="+text || task.Spec.Labels["a"] != text {
			t.Errorf("%s: the shared spec was modified", text)
		}
	}
}

func FuzzPlaceholders(f *testing.F) {
	for _, seed := range []string{"n-{{.Task.Slot}}", "{{}}}", "{{{", "a\nb", strings.Repeat("a.", 40)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		task := Task{Slot: 1, Spec: TaskSpec{Hostname: text}}
		if got := task.expander(Node{}, nil)(text); got != text && !strings.Contains(text, ".") {
			t.Errorf("%q became %q", text, got)
		}
		if name := task.HostnameOn(Node{}); name != "" && checkName("host", name, 63, true) != nil {
			t.Errorf("%q became the hostname %q", text, name)
		}
	})
}

func rendered(text string) string {
	s := ServiceSpec{Name: "web", Labels: map[string]string{"a.b": "c"}, Replicas: 3}
	s.Task.Env = []string{"V=" + text}
	s.Task.Templates = s.Task.UsesTemplates()
	t, n := s.sample()
	return strings.TrimPrefix(t.SpecOn(n).Env[0], "V=")
}

func TestTemplates(t *testing.T) {
	for text, want := range map[string]string{
		`{{index .Service.Labels "a.b"}}`:                          "c",
		`{{index .Service.Labels "none"}}{{.Task.Slot}}`:           "3",
		`{{if eq .Task.Slot "1"}}first{{else}}other{{end}}`:        "other",
		`{{- join "-" .Service.Name .Node.Hostname -}}`:            "web-node",
		`{{printf "%03s" .Task.Slot}}`:                             "003",
		`{{"{{"}} .Name }}`:                                        "{{ .Name }}",
		`{{.Service.Name}} {{ normalize .Name }}`:                  "web {{ normalize .Name }}",
		`{{ .Labels.x }} {{ . }}`:                                  "",
		`{{range 1000000000000}}{{$.Task.ID}}{{end}}`:              "",
		`{{$a := .Task.ID}}{{$a}}`:                                 "",
		`{{define "a"}}{{.Task.ID | len}}{{end}}{{.Node.ID | js}}`: "",
		`{{printf "%999999s" .Task.ID}}`:                           "",
	} {
		if want == "" {
			want = text
		}
		if got := rendered(text); got != want {
			t.Errorf("%s gives %q, want %q", text, got, want)
		}
	}
	if (TaskSpec{Hostname: "{{.Task.Slot}}"}).UsesTemplates() {
		t.Error("a placeholder needs a newer node")
	}
}

func TestTemplateCannotTakeTheNameOfAVolume(t *testing.T) {
	s := ServiceSpec{Name: "db", Task: TaskSpec{Container: &Container{Image: "db"}, Templates: true}}
	s.Task.Mounts = []Mount{{Type: MountVolume, Source: `{{index .Service.Labels "disk"}}`, Target: "/data"}}
	if s.Validate() == nil {
		t.Error("a missing label is accepted")
	}
	s.Labels = map[string]string{"disk": "a"}
	if s.Validate() != nil {
		t.Error(s.Validate())
	}
}

func FuzzTemplateIsBounded(f *testing.F) {
	f.Add(strings.Repeat(`{{with join . . .}}`, 40) + strings.Repeat("{{.}}{{end}}", 40))
	f.Fuzz(func(t *testing.T, text string) {
		text = "{{with .Task.ID}}" + text + "{{end}}"
		if got := rendered(text); len(got) > 20*len(text)+maxTemplateText {
			t.Errorf("%d bytes give %d", len(text), len(got))
		}
	})
}

func TestDockersSpellingsOfConstraints(t *testing.T) {
	n := Node{Spec: NodeSpec{Labels: map[string]string{"Zone": "a"}}, Description: NodeDescription{Arch: "amd64"}}
	for text, matches := range map[string]bool{
		"node.platform.arch==x86_64": true, "node.platform.arch==aarch64": false, "Node.Role == worker": true,
		"engine.labels.Zone==a": true, "node.Labels.Zone==A": true, "node.labels.zone==a": false,
	} {
		c, err := ParseConstraint(text)
		stored := TaskSpec{Command: []string{"a"}, Placement: Placement{Constraints: []string{c.String()}}}
		if err != nil || stored.Validate() != nil || stored.Placement.Matcher()(n) != matches {
			t.Errorf("%s gives %v, %v", text, c, err)
		}
	}
}

func TestTheTemplatesOfASpecShareALimit(t *testing.T) {
	const label = `.Service.Labels.big`
	s := ServiceSpec{Name: "web", Labels: map[string]string{"big": strings.Repeat("x", 60<<10)}}
	s.Task.Templates = true
	s.Task.Env = slices.Repeat([]string{"V={{" + label + "}}"}, 100)
	task, n := s.sample()
	if size := len(strings.Join(task.SpecOn(n).Env, "")); size > 300<<10 {
		t.Errorf("the variables have %d bytes", size)
	}
	task.Spec.Env = []string{`V={{eq ""` + strings.Repeat(` (printf "%s" `+label+`)`, 100) + `}}`}
	if task.SpecOn(n).Env[0] != task.Spec.Env[0] {
		t.Error("a template holds 6 MB of arguments")
	}
	nested := strings.Repeat("{{if .Task.ID}}", 10000) + strings.Repeat("{{end}}", 10000)
	if (TaskSpec{Hostname: nested}).UsesTemplates() {
		t.Error("a text that fits into no spec is parsed")
	}
}
