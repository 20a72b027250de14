package compose_test

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
)

// reading is a service whose variable P may have another value in Compose than in Docker's stacks or in a shell.
type reading struct {
	keys, laterKeys string // of the service, in the first and the second stack file
	dotEnv, envFile string
	shell           map[string]string
	want            string // the service's environment with --compose
	refusal         string // without that flag; empty if all readings agree
}

const (
	emptyP  = "environment: [P=]"
	bareP   = "environment: [P]"
	fileOfP = "env_file: vars"
)

func valueOfP(text string) string { return "environment: ['P=" + text + "']" }

var readings = []reading{
	{keys: emptyP, dotEnv: "P=hush", want: "P="},
	{keys: valueOfP("${A:-}"), dotEnv: "P=hush", want: "P="},
	{keys: emptyP, shell: map[string]string{"P": "hush"}, want: "P=", refusal: "the empty P"},
	{keys: emptyP, shell: map[string]string{"P": ""}, dotEnv: "P=hush", want: "P="},

	{keys: bareP},
	{keys: fileOfP, envFile: "P"},
	{keys: bareP, dotEnv: "P=hush", want: "P=hush"},
	{keys: bareP, laterKeys: valueOfP("hush"), want: "P=hush"},

	{keys: fileOfP, envFile: `P="hush"`, want: "P=hush", refusal: "the quotes of P"},
	{keys: fileOfP, envFile: "P=hush #a", want: "P=hush", refusal: "the comment of P"},
	{keys: fileOfP, envFile: "P=a${hush:-b}", want: "P=ab", refusal: "the $ of P"},
	{keys: fileOfP, envFile: "P=a$hush", dotEnv: "hush=b", want: "P=ab", refusal: "the $ of P"},
	{keys: fileOfP, envFile: "B=hush\nP=$B", want: "B=hush P=hush", refusal: "the $ of P"},
	{keys: fileOfP, envFile: "P=hush ", want: "P=hush", refusal: "the outer spaces of P"},
	{keys: fileOfP, envFile: `P=h"u#s'h$`, want: `P=h"u#s'h$`},
	{keys: "env_file: [{path: vars, format: raw}]", envFile: `P="$hush"`, want: `P="$hush"`},

	{keys: valueOfP("$B-x"), dotEnv: "B=hush", want: "P=hush-x", refusal: "write ${B}"},
	{keys: valueOfP("${A:-$hush}"), dotEnv: "hush=b", want: "P=b", refusal: "the $ in the default of A"},
	{keys: valueOfP("${A:-$$hush}"), want: "P=$hush", refusal: "the $ in the default of A"},
	{keys: valueOfP("${A:-$B}"), dotEnv: "A=hush", want: "P=hush"},
	{keys: valueOfP("${A:-${B}}"), dotEnv: "B=hush", want: "P=hush"},
	{keys: bareP, dotEnv: "B=hush\nP=${A-$B}$B-x", want: "P=hushhush-x"},

	{keys: valueOfP("${A:-{x}}"), dotEnv: "A=hush", want: "P=hush", refusal: "the braces in the default of A"},
	{keys: valueOfP("${A:-{hush}y}"), want: "P={hush}y", refusal: "the braces in the default of A"},
	{keys: valueOfP("${A:-${B:-{hush}}y}"), want: "P={hush}y", refusal: "the braces in the default of B"},
	{keys: valueOfP("${A:-$${B}}"), dotEnv: "B=hush", want: "P=${B}", refusal: "the $ in the default of A"},
	{keys: valueOfP("${A:-{hush}}"), want: "P={hush}"},

	{keys: bareP, dotEnv: "P=\u00a0'hush'", want: "P=hush"},
	{keys: bareP, dotEnv: "P= #hush", want: "P=#hush", refusal: "the # of P"},
	{keys: bareP, dotEnv: "P=a\t#hush", want: "P=a\t#hush", refusal: "the # of P"},
	{keys: bareP, dotEnv: `P="hush\b"`, want: "P=hush\b", refusal: "the backslash of P"},
	{keys: bareP, dotEnv: "P=hush # comment\nUNUSED= #$UNSET", want: "P=hush"},

	{keys: valueOfP("a"), laterKeys: fileOfP, envFile: "P=hush", want: "P=a", refusal: "P, which is also under"},
	{keys: fileOfP, laterKeys: valueOfP("a"), envFile: "P=hush", want: "P=a"},
}

func (r reading) files(t *testing.T) composetest.Case {
	dir := t.TempDir()
	for name, text := range map[string]string{".env": r.dotEnv, "vars": r.envFile} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := composetest.New(dir, "services: {a: {image: x, "+r.keys+"}}")
	c.Files = append(c.Files, compose.Source{Name: "later.yml", Data: []byte("services: {a: {" + r.laterKeys + "}}")})
	c.Options.EnvFiles = []string{filepath.Join(dir, ".env")}
	maps.Copy(c.Env, r.shell)
	return c
}

func TestAVariableWithTwoReadingsIsRefusedWithoutItsValue(t *testing.T) {
	for _, r := range readings {
		for _, asCompose := range []bool{false, true} {
			c := r.files(t)
			c.Options.Compose = asCompose
			doc, s, err := c.Read()
			said := problems(doc, err)
			switch {
			case r.refusal != "" && !asCompose:
				if err == nil || !strings.Contains(said, r.refusal) || strings.Contains(said, "hush") {
					t.Errorf("%+v: the refusal is %q", r, said)
				}
			case said != "":
				t.Errorf("%+v, --compose=%t: %s", r, asCompose, said)
			case strings.Join(s.Services[0].Spec.Task.Env, " ") != r.want:
				t.Errorf("%+v, --compose=%t: the environment is %q", r, asCompose, s.Services[0].Spec.Task.Env)
			}
		}
	}
}
