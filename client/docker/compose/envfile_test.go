package compose_test

import (
	"slices"
	"strings"
	"testing"
)

func TestAPasswordInAnEnvFileIsLiteral(t *testing.T) {
	for _, line := range []string{"KEY=k3$x9!q#z7", "KEY=$2y$05$abc", "KEY=a$$B", "KEY=a${b", "KEY=a$"} {
		r := reading{keys: fileOfP, envFile: line, shell: map[string]string{"B": "b"}}
		doc, s, err := r.files(t).Read()
		if said := problems(doc, err); said != "" || !slices.Equal(s.Services[0].Spec.Task.Env, []string{line}) {
			t.Errorf("%s: %s", line, said)
		}
	}
}

func TestAQuotedValueOfSeveralLinesStaysHidden(t *testing.T) {
	doc, _, err := reading{keys: fileOfP, envFile: "P=\"abc\nhush=\"\n"}.files(t).Read()
	if said := problems(doc, err); err == nil || strings.Contains(said, "hush") {
		t.Errorf("the refusal is %q", said)
	}
}

func FuzzNoMessageShowsAValueOfAnEnvFile(f *testing.F) {
	for _, around := range [][2]string{
		{"k3$", "!q#z7"}, {"${", ""}, {"${", "}"}, {"${", "!}"}, {"${A:?", "}"}, {"${A:-$", "}"}, {`"$`, `"`},
		{"{{", ""}, {"{{.", "}}"}, {"\x00", ""}, {"\xff", ""},
	} {
		f.Add(around[0], around[1])
	}
	f.Fuzz(func(t *testing.T, before, after string) {
		if strings.ContainsAny(before+after, "\r\n") {
			return // another line has another key
		}
		line := "P=" + before + "hush" + after
		for _, r := range []reading{{keys: fileOfP, envFile: line}, {keys: bareP, dotEnv: line}} {
			for _, asCompose := range []bool{false, true} {
				c := r.files(t)
				c.Options.Compose = asCompose
				doc, _, err := c.Read()
				if said := problems(doc, err); strings.Contains(said, "hush") {
					t.Errorf("%+v, --compose=%t: %s", r, asCompose, said)
				}
			}
		}
	})
}
