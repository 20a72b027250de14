package swarmnet

import (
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
