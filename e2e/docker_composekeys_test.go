package e2e

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"go.yaml.in/yaml/v4"
)

const composeKeysDir = "testdata/composekeys"

// keysWithoutService has the keys that cannot be compared, with the reasons.
var keysWithoutService = map[string]string{
	"build":          "it only makes the image, and has its own tests",
	"cpu_rt_period":  "Docker refuses it unless the kernel schedules real-time groups",
	"cpu_rt_runtime": "the same",
	"gpus":           "it needs a GPU",
	"models":         "Compose passes it to Docker's model runner",
	"provider":       "Compose runs a plugin instead of a container",
}

// wholeKeys count without the keys below them, most of which never reach an engine, or name the host's disks.
var wholeKeys = []string{
	"blkio_config", "credential_spec", "deploy", "develop", "post_start", "pre_start", "pre_stop",
}

// composeSchema is a part of the JSON schema of Compose files.
type composeSchema struct {
	Ref                           string                   `json:"$ref"`
	Definitions                   map[string]composeSchema `json:"$defs"`
	Properties, PatternProperties map[string]composeSchema
	OneOf                         []composeSchema
	Items                         *composeSchema
}

// schemaOfCompose returns the schema that the installed Compose embeds.
func schemaOfCompose(t *testing.T) (schema composeSchema) {
	program, err := os.ReadFile("../.cache/compose/bin/docker-compose")
	if err != nil {
		t.Skip(".ci/provide compose installs Compose if there is micromamba")
	}
	before, _, found := bytes.Cut(program, []byte(`"$id": "compose_spec.json"`))
	err = json.NewDecoder(bytes.NewReader(program[bytes.LastIndexByte(before, '{'):])).Decode(&schema)
	if !found || err != nil || len(schema.Definitions["service"].Properties) == 0 {
		t.Fatalf("found no schema of services in Compose: %v", err)
	}
	return schema
}

// unusedKeys lists the keys of a part of the schema that none of the values has.
func (root composeSchema) unusedKeys(part composeSchema, at string, values []any) (unused []string) {
	if part.Ref != "" {
		part = root.Definitions[path.Base(part.Ref)]
	}
	var elements []any
	byKey := map[string][]any{}
	for _, v := range values {
		list, _ := v.([]any)
		elements = append(elements, list...)
		object, _ := v.(map[string]any)
		for key, e := range object {
			elements = append(elements, e)
			byKey[key] = append(byKey[key], e)
		}
	}
	for key, below := range part.Properties {
		if len(byKey[key]) == 0 {
			unused = append(unused, at+key)
		} else if !slices.Contains(wholeKeys, at+key) {
			unused = append(unused, root.unusedKeys(below, at+key+".", byKey[key])...)
		}
	}
	for _, form := range part.OneOf {
		unused = append(unused, root.unusedKeys(form, at, values)...)
	}
	for _, below := range part.PatternProperties {
		unused = append(unused, root.unusedKeys(below, at, elements)...)
	}
	if part.Items != nil {
		unused = append(unused, root.unusedKeys(*part.Items, at, elements)...)
	}
	return unused
}

// servicesOfKeys returns the services of a file in composeKeysDir.
func servicesOfKeys(t *testing.T, name string) map[string]any {
	var file struct{ Services map[string]any }
	text, err := os.ReadFile(filepath.Join(composeKeysDir, name))
	if err == nil {
		err = yaml.Unmarshal(text, &file)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file.Services
}

// Each key that Compose knows is compared with Docker, or is refused.
func TestContainersOfEachComposeKeyHaveAService(t *testing.T) {
	longContainers(t)
	schema := schemaOfCompose(t)
	refused := servicesOfKeys(t, "refused.yml")
	services := slices.Collect(maps.Values(servicesOfKeys(t, "compose.yml")))
	services = slices.AppendSeq(services, maps.Values(refused))
	unused := schema.unusedKeys(schema.Definitions["service"], "", services)
	slices.Sort(unused)
	if want := slices.Sorted(maps.Keys(keysWithoutService)); !slices.Equal(unused, want) {
		t.Errorf("%s has no service for %q, want only %q", composeKeysDir, unused, want)
	}

	c := upForKeys(t)
	c.onEngine(swarmnetSide, "docker load -i "+keyImage(t, "bare", 1))
	for name := range refused {
		said := c.onEngine(swarmnetSide, "docker-compose -f refused.yml create "+name+" 2>&1 || echo refused")
		if !regexp.MustCompile(`(swarmnet has no|requires? Docker Engine).*\nrefused\n$`).MatchString(said) {
			t.Errorf("%s is not refused by name; if it is accepted, move it to compose.yml:\n%s", name, said)
		}
	}
}
