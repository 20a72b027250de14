package compose_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/swarmnet/swarmnet/internal/docker/compose"
	"github.com/swarmnet/swarmnet/internal/testing/composetest"
	"github.com/swarmnet/swarmnet/internal/testing/testsize"
)

const keysPage = `# Compose key reference

This page shows how [` + "`swarmnet stack deploy`" + `](../guides/stacks.md) handles each key of the Compose
specification.
` + "`go test ./internal/docker/compose -rewrite`" + ` generates it.

A refused or unlisted key stops the deploy before any change. An ignored key is reported with its file and line.
Neither happens if the value is empty or ` + "`false`" + `. Keys that begin with ` + "`x-`" + ` are free for anchors.
A key that [needs a flag](#supported-with-a-flag) is ignored without it.
`

// keySection returns a table with a row for each remark, and a list of the keys without one, grouped by parent.
func keySection(title string, rows []compose.Row) string {
	type group struct{ note, parent string }
	var order []group
	keys := map[group][]string{}
	for _, r := range rows {
		g := group{note: strings.ReplaceAll(r.Note, "|", `\|`)}
		if r.Note == "" {
			g.parent = r.Path[:strings.LastIndex(r.Path, ".")+1]
		}
		if keys[g] == nil {
			order = append(order, g)
		}
		keys[g] = append(keys[g], "`"+r.Path+"`")
	}
	table, list := "\n## "+title+"\n\n| keys | remark |\n|---|---|\n", ""
	for _, g := range order {
		if g.note == "" {
			list += "- " + strings.Join(keys[g], ", ") + "\n"
		} else {
			table += fmt.Sprintf("| %s | %s |\n", strings.Join(keys[g], ", "), g.note)
		}
	}
	if list != "" {
		table += "\nThese need no remark:\n\n" + list
	}
	return table
}

func buildSection() string {
	rows := slices.DeleteFunc(compose.BuildRows(), func(r compose.Row) bool { return !r.Leaf })
	for i, r := range rows {
		if r.Use != "works" {
			rows[i].Note = r.Use + ": " + r.Note
		}
	}
	return keySection("Build keys, with `--build`", rows)
}

func TestPageOfKeys(t *testing.T) {
	const file = "../../../docs/reference/stack-keys.md"
	rows, byUse := compose.Rows(), map[string][]compose.Row{}
	slices.SortFunc(rows, func(a, b compose.Row) int { return strings.Compare(a.Path, b.Path) })
	for _, r := range rows {
		if r.Silent {
			r.Note += "; not reported"
		}
		if r.NeedsFlag {
			r.Use = "flag"
		}
		if r.Leaf || r.Note != "" {
			byUse[r.Use] = append(byUse[r.Use], r)
		}
	}
	page := keysPage + keySection("Refused", byUse["refused"]) + keySection("Ignored", byUse["ignored"]) +
		keySection("Supported with a flag", byUse["flag"]) + keySection("Supported", byUse["works"]) + buildSection()
	if len(byUse["refused"]) == 0 || len(byUse["ignored"]) == 0 || len(byUse) != 4 {
		t.Fatal("the sections of the page do not match the uses of keys")
	}
	if flag.Lookup("rewrite").Value.String() == "true" {
		if err := os.WriteFile(file, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := os.ReadFile(file); err != nil || string(b) != page {
		t.Errorf("%s is out of date (%v): `go test ./internal/docker/compose -rewrite` writes it", file, err)
	}
}

// edit calls change for each mapping of a file that may have the key with a path.
func edit(v any, path []string, change func(m map[string]any, key string)) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			edit(item, path, change)
		}
	case map[string]any:
		if len(path) == 1 {
			change(v, path[0])
			return
		}
		for name, item := range v {
			if path[0] == "*" || path[0] == name {
				edit(item, path[1:], change)
			}
		}
	}
}

// The page tells the truth: a key that works changes the stack, and each other key is named, unless it is harmless.
func TestEveryKeyDoesWhatThePageSays(t *testing.T) {
	testsize.Heavy(t)
	text, _ := os.ReadFile("testdata/every-key.yml")
	dir, _ := filepath.Abs("testdata/public")
	read := func(path string, change func(map[string]any, string)) (result, said string) {
		var file any
		if err := yaml.Unmarshal(text, &file); err != nil {
			t.Fatal(err)
		}
		edit(file, strings.Split(path, "."), change)
		b, _ := yaml.Marshal(file)
		doc, s, err := composetest.New(dir, string(b)).Read()
		if err != nil {
			return "refused", problems(doc, err)
		}
		return meaning(s), problems(doc, nil)
	}
	whole, said := read("", func(map[string]any, string) {})
	if whole == "refused" {
		t.Fatal(said)
	}
	for _, r := range compose.Rows() {
		switch {
		case r.Use != "works":
			result, said := read(r.Path, func(m map[string]any, key string) { m[key] = "a" })
			last := r.Path[strings.LastIndex(r.Path, ".")+1:]
			line := last + map[string]string{"ignored": ": ignored: ", "refused": ": not possible: "}[r.Use]
			if strings.Contains(said, line+r.Note) == r.Silent || (result == whole) != (r.Use == "ignored") {
				t.Errorf("%s is not %s: %s", r.Path, r.Use, said)
			}
		case strings.HasPrefix(r.Note, "only "), r.Path == "services.*.logging.driver":
			result, saidNow := read(r.Path, func(m map[string]any, key string) { m[key] = "no" })
			if result == whole && saidNow == said {
				t.Errorf("%s takes any value", r.Path)
			}
		case !strings.Contains(r.Note, "no effect"):
			if result, _ := read(r.Path, func(m map[string]any, key string) { delete(m, key) }); result == whole {
				t.Errorf("%s has no effect, or testdata/every-key.yml lacks it", r.Path)
			}
		}
	}
}

// Compose merges lists by rules of its own, which each list of objects needs.
func TestEveryKeyIsReadAsCompose(t *testing.T) {
	text, _ := os.ReadFile("testdata/every-key.yml")
	dir, _ := filepath.Abs("testdata/public")
	c := composetest.New(dir, string(text))
	c.Options.Compose = true
	if doc, _, err := c.Read(); err != nil {
		t.Error(problems(doc, err))
	}
}
