package limits

import (
	"fmt"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// constantValue evaluates the constant DIRECTORY.NAME from its source, because most limits are not exported.
func constantValue(t *testing.T, ref string) string {
	dot := strings.LastIndexByte(ref, '.')
	declaration := regexp.MustCompile(`(?m)^(?:const |\t)` + ref[dot+1:] + ` += (.*)`)
	files, _ := filepath.Glob(filepath.Join("../../..", ref[:max(dot, 0)], "*.go"))
	for _, file := range files {
		if m := declaration.FindStringSubmatch(read(t, file)); m != nil {
			v, err := types.Eval(token.NewFileSet(), nil, 0, strings.ReplaceAll(m[1], "time.Second", "1000000000"))
			if err != nil {
				t.Fatalf("%s: %v", ref, err)
			}
			return v.Value.ExactString()
		}
	}
	return "no such constant"
}

func TestPageHasTheFiguresOfTheCode(t *testing.T) {
	page := read(t, "../../../docs/reference/limits.md")
	row := regexp.MustCompile(`^\|[^|]+\| ([\d,]+) ?(\w*) .*<!--(.+)--> \|\n`)
	units := map[string]int64{"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "s": 1e9}
	for line := range strings.Lines(page) {
		if !strings.HasPrefix(line, "| ") || strings.HasPrefix(line, "| what |") {
			continue
		}
		m := row.FindStringSubmatch(line)
		if m == nil {
			t.Fatalf("a row needs a figure, and its constant in a comment: %s", line)
		}
		n, _ := strconv.ParseInt(strings.ReplaceAll(m[1], ",", ""), 10, 64)
		if code := constantValue(t, m[3]); code != fmt.Sprint(n*units[m[2]]) {
			t.Errorf("%s: the page has %s %s, the code has %s", m[3], m[1], m[2], code)
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^\t(max\w+) +=`).FindAllStringSubmatch(read(t, "limits.go"), -1) {
		if !strings.Contains(page, "<!--internal/spec/limits."+m[1]+"-->") {
			t.Errorf("the page lacks %s", m[1])
		}
	}
}
