package stack

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// CI systems turn a missing secret into an empty variable.
func TestAnEmptyVariableTakesNoValueFromAService(t *testing.T) {
	c := newCluster(t, pb.Control_ServiceDesc)
	c.deploy(`services: {a: {image: x, entrypoint: [run, -p, hush], command: "serve --password 'hush' -v",
		environment: [PW=hush, "URL=pg://u:hush@db", OPTIONAL=, FLAGS=-a]}}`)
	for _, tc := range []struct {
		keys, envFile string
		refused       bool
	}{
		{keys: "environment: ['PW=${PW}']", refused: true},
		{keys: "environment: {PW: $PW}", refused: true},
		{keys: "environment: {PW: '${PW?needed}'}", refused: true},
		{keys: "environment: [PW]", refused: true},
		{keys: "environment: ['URL=pg://u:${PW}@db']", refused: true},
		{keys: `command: "serve --password '$PW' -v"`, refused: true},
		{keys: "entrypoint: [run, -p, $PW]", refused: true},
		{keys: "env_file: vars", envFile: "PW=", refused: true},
		{keys: "env_file: vars", envFile: "PW", refused: true},

		{keys: "environment: ['PW=${PW:-}', 'URL=pg://u:${PW-}@db']"},
		{keys: "environment: [PW=]"},
		{keys: "environment: ['OPTIONAL=${PW}', 'NEW=${PW}']"},
		{keys: "environment: ['FLAGS=-b${PW}']"},
		{keys: `command: "serve --password 'hush' $PW -v"`},
		{keys: "env_file: vars", envFile: "OPTIONAL=\nNEW="},
		{keys: "env_file: vars, environment: [PW=]", envFile: "PW="},
	} {
		for _, asCompose := range []bool{false, true} {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "vars"), []byte(tc.envFile), 0o600); err != nil {
				t.Fatal(err)
			}
			files := composetest.New(dir, "services: {a: {image: x, "+tc.keys+"}}")
			files.Env["PW"] = ""
			files.Options.Compose = asCompose
			_, s, err := files.Read()
			if err != nil {
				t.Fatal(err)
			}
			_, err = NewPlan(t.Context(), c.client, s, Options{Resolve: ResolveNever})
			said := fmt.Sprint(err)
			isRefusal := strings.Contains(said, "the variable PW is empty") && !strings.Contains(said, "hush")
			if (err != nil) != tc.refused || isRefusal != tc.refused {
				t.Errorf("%+v, --compose=%t: got %v", tc, asCompose, err)
			}
		}
	}
}
