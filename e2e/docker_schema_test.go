package e2e

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// openAPI is Docker's description of its API, as far as the tests need it.
type openAPI struct {
	Paths map[string]map[string]struct {
		Responses map[string]struct{ Schema *schema }
	}
	Definitions map[string]*schema
}

type schema struct {
	Ref        string `yaml:"$ref"`
	Type       string
	AllOf      []*schema `yaml:"allOf"`
	Properties map[string]*schema
	Items      *schema
	Values     *schema `yaml:"additionalProperties"`
	Required   []string
	Enum       []any
}

// readOpenAPI reads the description of the version that swarmnet announces, from the module with Docker's types.
func readOpenAPI(t *testing.T) (api openAPI) {
	t.Helper()
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/moby/moby/api").Output()
	var text []byte
	if err == nil {
		text, err = os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "docs", "v1.47.yaml"))
	}
	if err == nil {
		err = yaml.Unmarshal(text, &api)
	}
	if err != nil {
		t.Fatal(err)
	}
	return api
}

// misfits lists the parts of decoded JSON that do not fit a schema. As in Docker's answers, null fits all of them.
func (api openAPI) misfits(at string, s *schema, v any) (out []string) {
	if s == nil || v == nil {
		return nil
	}
	for _, part := range append(s.AllOf, api.Definitions[strings.TrimPrefix(s.Ref, "#/definitions/")]) {
		out = append(out, api.misfits(at, part, v)...)
	}
	kind := "number integer"
	switch v := v.(type) {
	case bool:
		kind = "boolean"
	case string:
		kind = "string"
		if v != "" && s.Enum != nil && !slices.Contains(s.Enum, any(v)) {
			out = append(out, fmt.Sprintf("%s is %q, not one of %q", at, v, s.Enum))
		}
	case []any:
		kind = "array"
		for _, e := range v {
			out = append(out, api.misfits(at+"[]", s.Items, e)...)
		}
	case map[string]any:
		kind = "object"
		for _, key := range s.Required {
			if _, ok := v[key]; !ok {
				out = append(out, at+" lacks "+key)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			out = append(out, api.misfits(at+"."+key, s.Properties[key], v[key])...)
			out = append(out, api.misfits(at+"."+key, s.Values, v[key])...)
		}
	}
	if !strings.Contains(kind, s.Type) {
		out = append(out, fmt.Sprintf("%s is %v, and no %s", at, v, s.Type))
	}
	return out
}
