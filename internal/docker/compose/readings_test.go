package compose_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/docker/compose"
	"github.com/swarmnet/swarmnet/internal/testing/composetest"
)

// reading is a service whose variable P may have another value in Compose, in Docker's stacks or in an earlier release.
type reading struct {
	keys, laterKeys string // of the service, in the first and the second stack file
	dotEnv, envFile string
	shell           map[string]string
	asCompose       bool
	want            string // the service's environment
	warning         string // empty if all readings agree
}

const (
	emptyP  = "environment: [P=]"
	bareP   = "environment: [P]"
	fileOfP = "env_file: vars"
)

func valueOfP(text string) string { return "environment: ['P=" + text + "']" }

var readings = []reading{
	{keys: emptyP, dotEnv: "P=hush", want: "P=", warning: "P stays empty"},
	{keys: emptyP, dotEnv: "P=hush", asCompose: true, want: "P=", warning: "P stays empty"},
	{keys: `environment: {P: ""}`, dotEnv: "P=hush", want: "P=", warning: ".env sets it"},
	{keys: valueOfP("${A:-}"), dotEnv: "P=hush", want: "P=", warning: "P stays empty"},
	{keys: fileOfP, envFile: "P=", dotEnv: "P=hush", want: "P=", warning: "P stays empty"},
	{keys: emptyP, shell: map[string]string{"P": "hush"}, want: "P=hush", warning: "the empty P gets"},
	{keys: emptyP, shell: map[string]string{"P": "hush"}, asCompose: true, want: "P=", warning: "your shell sets it"},
	{keys: emptyP, shell: map[string]string{"P": ""}, dotEnv: "P=hush", want: "P="},
	{keys: emptyP, dotEnv: "P=", want: "P="},

	{keys: bareP, warning: "P has no value"},
	{keys: fileOfP, envFile: "P", warning: "P has no value"},
	{keys: bareP, dotEnv: "P=hush", want: "P=hush"},
	{keys: bareP, laterKeys: valueOfP("hush"), want: "P=hush"},

	{keys: valueOfP("${A:-$B}"), dotEnv: "B=hush", want: "P=hush", warning: "$B in the default of A"},
	{keys: bareP, dotEnv: "B=hush\nP=${A-$B}", want: "P=hush", warning: "$B in the default of A"},
	{keys: valueOfP("${A:-$hush}"), want: "P=$hush", warning: "default of A stays text"},
	{keys: valueOfP("${A:-$$hush}"), want: "P=$$hush", warning: "default of A stays $$"},
	{keys: valueOfP("${A:-$B}"), dotEnv: "B=hush", asCompose: true, want: "P=hush"},
	{keys: valueOfP("${A:-$B}"), dotEnv: "A=hush\nB=b", want: "P=hush"},
	{keys: valueOfP("${A:-${B}}"), dotEnv: "B=hush", want: "P=hush"},

	{keys: valueOfP("${A:-{x}}"), dotEnv: "A=hush", want: "P=hush", warning: "braces within ${A…}"},
	{keys: valueOfP("${A:-{hush}y}"), want: "P={hush}y", warning: "braces within ${A…}"},
	{keys: valueOfP("${A:-${B:-{hush}}y}"), want: "P={hush}y", warning: "braces within ${B…}"},
	{keys: valueOfP("${A:-$${B}}"), dotEnv: "B=hush", want: "P=$${B}", warning: "braces within ${A…}"},
	{keys: valueOfP("${A:-{hush}}"), want: "P={hush}"},

	{keys: bareP, dotEnv: "P=\u00a0'hush'", want: "P=hush", warning: "P loses its quotes"},
	{keys: bareP, dotEnv: "P= #hush", want: "P=", warning: "the # after P"},
	{keys: bareP, dotEnv: "P=a\t#hush", want: "P=a", warning: "the # after P"},
	{keys: bareP, dotEnv: `P="hush\b"`, want: `P=hush\b`, warning: "part of the value of P"},
	{keys: bareP, dotEnv: "P=hush # comment", want: "P=hush"},

	{keys: valueOfP("a"), laterKeys: fileOfP, envFile: "P=hush", want: "P=hush", warning: "P overrides"},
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
	c.Options.Compose = r.asCompose
	maps.Copy(c.Env, r.shell)
	return c
}

func TestAVariableWithTwoReadingsIsNamedWithoutItsValue(t *testing.T) {
	for _, r := range readings {
		doc, s, err := r.files(t).Read()
		if err != nil {
			t.Fatalf("%+v: %v", r, err)
		}
		if env := s.Services[0].Spec.Task.Env; !slices.Equal(env, strings.Fields(r.want)) {
			t.Errorf("%+v: the environment is %q", r, env)
		}
		warnings := problems(doc, nil)
		needless := r.warning == "" && warnings != ""
		if needless || !strings.Contains(warnings, r.warning) || strings.Contains(warnings, "hush") {
			t.Errorf("%+v: the warnings are %q", r, warnings)
		}
	}
}
