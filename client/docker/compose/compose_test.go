package compose_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/cockroachdb/datadriven"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// fields returns the JSON values of v by their paths, without zero values.
func fields(v any) map[string]string {
	b, _ := json.Marshal(v)
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.UseNumber()
	_ = dec.Decode(&v)
	out := map[string]string{}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		object, isObject := v.(map[string]any)
		for name, item := range object {
			walk(path+"."+name, item)
		}
		if list, _ := v.([]any); len(list) > 0 && reflect.TypeOf(list[0]).Kind() == reflect.Map {
			for i, item := range list {
				out[fmt.Sprintf("%s[%d]", path[1:], i)] = strings.Join(beyond(fields(item), nil), " ")
			}
			return
		}
		text := fmt.Sprint(v)
		if _, isList := v.([]any); isList {
			text = fmt.Sprintf("%q", v)
		}
		if !isObject && !slices.Contains([]string{"", "0", "false", "<nil>", "[]"}, text) {
			out[path[1:]] = text
		}
	}
	walk("", v)
	return out
}

// beyond returns the fields that differ from the usual ones.
func beyond(has, usual map[string]string) (lines []string) {
	all := maps.Clone(has)
	maps.Copy(all, usual)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if has[name] != usual[name] {
			lines = append(lines, name+"="+has[name])
		}
	}
	return lines
}

func problems(doc *compose.Document, err error) (text string) {
	for _, w := range doc.Warnings() {
		text += fmt.Sprintln("warning:", w)
	}
	var refusals compose.Problems
	errors.As(err, &refusals)
	for _, p := range refusals {
		text += fmt.Sprintln("refused:", p)
	}
	return text
}

// describe returns what a stack has beyond services with only the image x.
func describe(s compose.Stack) (text string) {
	for _, v := range s.Services {
		key := strings.TrimPrefix(v.Spec.Name, s.Name+"_")
		_, usual, _ := composetest.New("/", "services: {"+key+": {image: x}}").Read()
		text += fmt.Sprintln("service", v.Spec.Name)
		for _, line := range beyond(fields(v.Spec), fields(usual.Services[0].Spec)) {
			text += "  " + line + "\n"
		}
		for _, n := range v.Needs {
			text += fmt.Sprintf("  needs %+v\n", n)
		}
	}
	for _, n := range s.Networks {
		usual := map[string]string{"Name": "s_default", "Driver": "overlay", "Labels." + compose.LabelStack: "s"}
		if lines := beyond(fields(n.Spec), usual); n.External {
			text += fmt.Sprintln("external network", n.Spec.Name)
		} else if len(lines) > 0 {
			text += fmt.Sprintln("network", strings.Join(lines, " "))
		}
	}
	for _, v := range s.Secrets {
		if data, _, _ := v.Content(99); v.External {
			text += fmt.Sprintln("external", v.Kind, v.Name)
		} else {
			text += fmt.Sprintf("%s %s %q\n", v.Kind, v.Name, data)
		}
	}
	return text
}

func TestForms(t *testing.T) { runScript(t, "testdata/forms.txt") }

func TestHostAccessAndDevices(t *testing.T) { runScript(t, "testdata/host.txt") }

func runScript(t *testing.T, file string) {
	composetest.Run(t, file, func(t *testing.T, d *datadriven.TestData, c composetest.Case) string {
		doc, s, err := c.Read()
		if err != nil {
			return problems(doc, err)
		}
		if d.Cmd == "config" {
			text, _ := doc.YAML()
			return problems(doc, nil) + string(text)
		}
		checkPrinted(t, c, doc, s)
		return problems(doc, nil) + describe(s)
	})
}

// meaning returns all of a stack but its places.
func meaning(s compose.Stack) (text string) {
	add := func(all ...any) {
		b, _ := json.Marshal(all)
		text += string(b) + "\n"
	}
	for _, v := range s.Services {
		add(wire.ServiceSpecToProto(v.Spec), v.Needs, v.Build)
	}
	for _, n := range s.Networks {
		add(n.Spec, n.External, n.SaysIPv6)
	}
	for _, v := range s.Secrets {
		add(v.Kind, v.Name, v.Labels, v.External, v.Templated, v.Origin())
	}
	return text
}

// checkPrinted checks that the output of `stack config` means the same as its input.
func checkPrinted(t *testing.T, c composetest.Case, doc *compose.Document, s compose.Stack) {
	text, err := doc.YAML()
	c.Files = []compose.Source{{Name: "printed", Data: text}}
	if _, again, errAgain := c.Read(); err != nil || errAgain != nil || meaning(again) != meaning(s) {
		t.Errorf("%v, %v: printed as\n%s\nit means\n%s\nand not\n%s", err, errAgain, text, meaning(again), meaning(s))
	}
}

// Each file tells a situation that public stack files have. Its last lines are all that a deploy says about it.
func TestSituationsOfPublicFiles(t *testing.T) {
	files, _ := filepath.Glob("testdata/public/*.yml")
	dir, _ := filepath.Abs("testdata/public")
	if len(files) < 20 {
		t.Fatal(files)
	}
	for _, file := range files {
		b, _ := os.ReadFile(file)
		text, want, _ := strings.Cut(string(b), "#> ")
		doc, _, err := composetest.New(dir, text).Read()
		if got := strings.ReplaceAll(problems(doc, err), dir, "DIR"); got != strings.ReplaceAll(want, "#> ", "") {
			t.Errorf("%s says:\n%s", file, got)
		}
	}
}

func TestFilesAsEditorsSaveThem(t *testing.T) {
	const plain = "services:\n  a:\n    image: x\n    env_file: vars\n    command: >\n      say\n      grüß $A\n"
	inUTF16 := func(order binary.AppendByteOrder) func(string) string {
		return func(s string) string {
			var b []byte
			for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(s, "\n", "\r\n"))) {
				b = order.AppendUint16(b, unit)
			}
			return string(b)
		}
	}
	for name, save := range map[string]func(string) string{
		"CR LF":           strings.NewReplacer("\n", "\r\n").Replace,
		"CR":              strings.NewReplacer("\n", "\r").Replace,
		"byte-order mark": func(s string) string { return "\ufeff" + s },
		"no last newline": strings.TrimSpace,
		"empty lines":     func(s string) string { return "\n \n# a title\n" + s + "\n\n" },
		"UTF-16":          inUTF16(binary.LittleEndian),
		"UTF-16, big":     inUTF16(binary.BigEndian),
	} {
		c := composetest.New(t.TempDir(), save(plain))
		c.Options.EnvFiles = []string{filepath.Join(c.Options.Dir, "vars")}
		if err := os.WriteFile(c.Options.EnvFiles[0], []byte(save("A=ä\nB=b\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		const want = "service s_a\n  Task.Container.Args=[\"say\" \"grüß\" \"ä\"]\n  Task.Env=[\"A=ä\" \"B=b\"]\n"
		if doc, s, err := c.Read(); problems(doc, err)+describe(s) != want {
			t.Errorf("%s: %s%s", name, problems(doc, err), describe(s))
		}
	}
}

func TestFilesThatCannotBeRead(t *testing.T) {
	const a = "services:\n  a:\n    image: x\n"
	merges := "x-0: &m0 {A: b}\n"
	aliases := "x-e: &e {image: x, dns_search: [" + strings.Repeat("a,", 1000) + "]}\nservices:\n"
	for i := range 1000 {
		aliases += fmt.Sprintf("  s%d: *e\n", i)
	}
	for i := range 60 {
		merges += fmt.Sprintf("x-%d: &m%[1]d {<<: [*m%d, *m%[2]d]}\n", i+1, i)
	}
	for text, want := range map[string]string{
		"":                           "stack.yml: it has no services",
		"- a\n":                      "stack.yml:1: expected a mapping, not a list",
		"services:\n\ta:\n":          "stack.yml:2: this is not YAML: the line is indented by a tab",
		a + "\tuser: b\n":            "stack.yml:4: this is not YAML: the line is indented by a tab",
		a + "    \u00a0user: b\n":    "the line has a no-break space",
		a + "    user: gr\xfc\xdf\n": "line 4 is no UTF-8 text",
		a + "    command: sh -c \u201cls -l\u201d": "stack.yml:4: services.a.command: typographic quotes",
		a + "    command: ls\u00a0-l":              "stack.yml:4: services.a.command: it has a no-break space",
		a + "    user:\u00a0b\n    tty: true":      "stack.yml:4: this is not YAML: the line has a no-break space",
		"```yaml\n" + a + "```":                    "stack.yml:1: this is not YAML: remove the fences",
		a + "---\n" + a:                            "stack.yml:4: a second document",
		a + "    user: *none\n":                    "unknown anchor 'none'",

		a + strings.Repeat("#", compose.MaxFileSize):                        "larger than 4 MiB",
		a + "    labels: " + strings.Repeat("[", 100_000):                   "exceeded max depth",
		a + "    labels: &l {<<: *l}\n":                                     "nested more than 64 deep",
		a + "    user: " + strings.Repeat("${A:-", 100):                     "nested more than 64 deep",
		a + "    user: " + strings.Repeat("$LARGE", 100):                    "more than 64 MiB of text",
		a + "    ports: [" + strings.Repeat(`"1-65535:1-65535",`, 99) + "]": "more than 500000 values",
		merges + a + "    labels: *m60\n":                                   "more than 500000 values",
		aliases:                                                             "more than 500000 values",
	} {
		c := composetest.New("/", text)
		c.Env["LARGE"] = strings.Repeat("a", 1<<20)
		doc, _, err := c.Read()
		got := problems(doc, err)
		if err == nil {
			t.Errorf("%.80q is accepted", text)
		}
		if !strings.Contains(got, want) || strings.Count(got, "\n") != 1 {
			t.Errorf("%.80q: got %.300q, want one line with %q", text, got, want)
		}
	}
}

func TestContentsStayAsTheyAre(t *testing.T) {
	dir := t.TempDir()
	warnings := map[string]string{"pw\n": "", "pw\r\n": "CR LF", "\ufeffpw": "byte-order", "\xff\x00": ""}
	for content, want := range warnings {
		if err := os.WriteFile(filepath.Join(dir, "pw"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		_, s, _ := composetest.New(dir, "services: {a: {image: x}}\nsecrets: {s: {file: pw}}").Read()
		data, warning, err := s.Secrets[0].Content(99)
		if err != nil || string(data) != content || !strings.Contains(warning, want) || want == "" && warning != "" {
			t.Errorf("%q: %q, %q, %v", content, data, warning, err)
		}
	}
}

// FuzzStack checks that each refusal has a place, and that an accepted stack is printed with the same meaning.
func FuzzStack(f *testing.F) {
	files, _ := filepath.Glob("testdata/public/*.yml")
	for _, file := range append(files, "testdata/every-key.yml") {
		b, _ := os.ReadFile(file)
		f.Add(string(b), "services: {web: {ports: !reset [], command: a 'b c'}}", "A='a'\nTAG=\"${A:-b}\" # c\n")
	}
	f.Add("services: {a: {build: {context: a, args: [A], ssh: [k=f], secrets: [s]}}}\nsecrets: {s: {file: f}}", "", "")
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, first, second, variables string) {
		if strings.Contains(first+second, "_file") || strings.Contains(first+second, "extends") {
			return // it would read this machine's files
		}
		c := composetest.New(dir, first)
		c.Options.Compose = len(first)%2 == 0
		c.Options.Build = len(second)%2 == 0
		c.Files = append(c.Files, compose.Source{Name: "second.yml", Data: []byte(second)})
		c.Options.EnvFiles = []string{filepath.Join(dir, ".env")}
		if err := os.WriteFile(c.Options.EnvFiles[0], []byte(variables), 0o600); err != nil {
			t.Fatal(err)
		}
		doc, s, err := c.Read()
		var refusals compose.Problems
		switch {
		case err == nil:
			checkPrinted(t, c, doc, s)
		case !errors.As(err, &refusals) || refusals[0].File == "": // they are sorted
			t.Errorf("a refusal has no place: %v", err)
		}
		c.Options.Verbatim = true
		if doc, _, err := c.Read(); err == nil {
			if _, err := doc.YAML(); err != nil {
				t.Error(err)
			}
		}
	})
}
