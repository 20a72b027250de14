// Package oracle compares package compose with Docker's loader and with compose-go. It is a module apart, so that
// these stay out of the program's go.mod. `make test-seeds` runs it.
package oracle

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/compose-spec/compose-go/v2/dotenv"
	composego "github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/schema"
	composetypes "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/model"
)

// everySecret is a Docker that has each secret and config that it is asked for, with an empty id.
type everySecret struct{ client.APIClient }

func (everySecret) SecretList(_ context.Context, o client.SecretListOptions) (r client.SecretListResult, _ error) {
	for name := range o.Filters["name"] {
		r.Items = append(r.Items, swarm.Secret{Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: name}}})
	}
	return r, nil
}

func (everySecret) ConfigList(_ context.Context, o client.ConfigListOptions) (r client.ConfigListResult, _ error) {
	for name := range o.Filters["name"] {
		r.Items = append(r.Items, swarm.Config{Spec: swarm.ConfigSpec{Annotations: swarm.Annotations{Name: name}}})
	}
	return r, nil
}

func asJSON(v any) string {
	b, _ := json.MarshalIndent(v, "", " ")
	return string(b)
}

// againstDocker compares the requests that `docker stack deploy` would send.
func againstDocker(c composetest.Case, ours compose.Stack) (difference string, err error) {
	details := types.ConfigDetails{WorkingDir: c.Options.Dir, Environment: c.Env}
	for _, f := range c.Files {
		parsed, err := loader.ParseYAML(f.Data)
		if err != nil {
			return "", err
		}
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: f.Name, Config: parsed})
	}
	config, err := loader.Load(details)
	if err != nil {
		return "", err
	}
	theirs, err := convert.Services(context.Background(), convert.NewNamespace(c.Name), config, everySecret{})
	specs := map[string]swarm.ServiceSpec{}
	for _, s := range ours.Services {
		specs[strings.TrimPrefix(s.Docker.Name, c.Name+"_")] = s.Docker
	}
	for _, s := range slices.AppendSeq(slices.Collect(maps.Values(theirs)), maps.Values(specs)) {
		// Docker has two files of one secret in a random order.
		slices.SortStableFunc(s.TaskTemplate.ContainerSpec.Secrets, func(a, b *swarm.SecretReference) int {
			if a.SecretName != b.SecretName {
				return 0
			}
			return strings.Compare(a.File.Name, b.File.Name)
		})
	}
	return cmp.Diff(asJSON(theirs), asJSON(specs)), err
}

// againstComposeGo lets compose-go merge and expand the files, and compares the meaning of its output.
func againstComposeGo(c composetest.Case, ours compose.Stack) (difference string, err error) {
	details := composetypes.ConfigDetails{WorkingDir: c.Options.Dir, Environment: c.Env}
	for _, f := range c.Files {
		details.ConfigFiles = append(details.ConfigFiles, composetypes.ConfigFile{Filename: f.Name, Content: f.Data})
	}
	project, err := composego.LoadWithContext(context.Background(), details, composego.WithDiscardEnvFiles,
		func(o *composego.Options) {
			o.SkipConsistencyCheck = true
			o.SetProjectName(c.Name, true)
		})
	if err != nil {
		return "", err
	}
	text, err := project.MarshalYAML()
	if err != nil {
		return "", err
	}
	c.Files = []compose.Source{{Name: "compose-go", Data: bytes.ReplaceAll(text, []byte("$"), []byte("$$"))}}
	_, theirs, err := c.Read()
	return cmp.Diff(specsOf(theirs), specsOf(ours)), err
}

func specsOf(s compose.Stack) string {
	var specs []model.ServiceSpec
	for _, v := range s.Services {
		v.Spec.Task.Mounts = slices.Clone(v.Spec.Task.Mounts)
		for i := range v.Spec.Task.Mounts {
			v.Spec.Task.Mounts[i].CreateSource = false // Compose sets it for short forms, and stacks do not
		}
		specs = append(specs, v.Spec)
	}
	var networks []model.NetworkSpec
	for _, n := range s.Networks {
		networks = append(networks, n.Spec)
	}
	return asJSON([]any{specs, networks})
}

// compare checks an accepted stack. known has "differs" or "refuses" for the oracles that do not agree, or the key
// unreadable if compose-go refuses the .env.
func compare(t *testing.T, where string, c composetest.Case, known map[string]string) {
	_, ours, err := c.Read()
	if _, unreadable := known["unreadable"]; err != nil || c.Options.Verbatim || unreadable {
		return
	}
	if len(c.Options.EnvFiles) > 0 { // neither loader reads them by itself
		vars, err := dotenv.GetEnvFromFile(c.Env, c.Options.EnvFiles)
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(vars, c.Env)
		maps.Copy(c.Env, vars)
	}
	for name, value := range c.Env { // both look past the environment that they are given
		t.Setenv(name, value)
	}
	for name, oracle := range map[string]func(composetest.Case, compose.Stack) (string, error){
		"docker": againstDocker, "compose": againstComposeGo,
	} {
		verdict := ""
		difference, err := oracle(c, ours)
		switch {
		case err != nil:
			verdict, difference = "refuses", err.Error()
		case difference != "":
			verdict = "differs"
		}
		if verdict != known[name] {
			t.Errorf("%s: %s=%s, want %q (- theirs, + ours)\n%s", where, name, verdict, known[name], difference)
		}
	}
}

func TestForms(t *testing.T) {
	var checks []func(*testing.T) // they run afterwards, because a failure would end the script
	composetest.Run(t, "../testdata/forms.txt", func(_ *testing.T, d *datadriven.TestData, c composetest.Case) string {
		known, pos := map[string]string{}, d.Pos
		for _, arg := range d.CmdArgs {
			known[arg.Key] = strings.Join(arg.Vals, "")
		}
		checks = append(checks, func(t *testing.T) { compare(t, pos, c, known) })
		return d.Expected
	})
	for _, check := range checks {
		t.Run("", check)
	}
}

func TestSituationsOfPublicFiles(t *testing.T) {
	dir, _ := filepath.Abs("../testdata/public")
	files, _ := filepath.Glob(dir + "/*.yml")
	for _, file := range files {
		b, _ := os.ReadFile(file)
		compare(t, filepath.Base(file), composetest.New(dir, string(b)), nil)
	}
}

// The page has each key of the specification's schema, or a key above it that does not work.
func TestPageHasEveryKey(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/stack-keys.md")
	var root map[string]any
	if err != nil || json.Unmarshal([]byte(schema.Schema), &root) != nil {
		t.Fatal(err)
	}
	unsupported, supported, _ := bytes.Cut(page, []byte("## Supported"))
	supported, ofBuilds, _ := bytes.Cut(supported, []byte("## Build keys"))
	// That section names the keys without their parent.
	supported = slices.Concat(supported, bytes.ReplaceAll(ofBuilds, []byte(" `"), []byte(" `services.*.build.")))
	has := func(part []byte, path string) bool { return bytes.Contains(part, fmt.Append(nil, "`", path[1:])) }
	keys := 0
	var walk func(path string, v any)
	walk = func(path string, v any) {
		s, _ := v.(map[string]any)
		if s == nil {
			return
		}
		if ref, ok := s["$ref"].(string); ok {
			parts := strings.Split(ref, "/")
			walk(path, root[parts[1]].(map[string]any)[parts[2]])
		}
		for _, word := range []string{"oneOf", "anyOf", "allOf"} {
			forms, _ := s[word].([]any)
			for _, form := range forms {
				walk(path, form)
			}
		}
		walk(path, s["items"])
		patterns, _ := s["patternProperties"].(map[string]any)
		for _, item := range patterns {
			walk(path+".*", item)
		}
		properties, _ := s["properties"].(map[string]any)
		for name, item := range properties {
			keys++
			switch {
			case has(unsupported, path+"."+name+"`"):
			case has(supported, path+"."+name+"`"), has(supported, path+"."+name+"."):
				walk(path+"."+name, item)
			default:
				t.Errorf("the page lacks %s.%s", path, name)
			}
		}
	}
	walk("", root)
	if keys < 200 {
		t.Errorf("the schema has only %d keys", keys)
	}
}
