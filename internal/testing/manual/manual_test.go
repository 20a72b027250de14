package manual

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestRead(t *testing.T) {
	page := filepath.Join(t.TempDir(), "p.md")
	if err := os.WriteFile(page, []byte("# A\n```sh n1 n2\nls\n```\ntext\n```\nx\n```\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	blocks, text, err := Read(page)
	want := []Block{{3, "sh n1 n2", "ls\n"}, {7, "", "x\n"}}
	if err != nil || !reflect.DeepEqual(blocks, want) || text != "# A\n\n\n\ntext\n\n\n\n" {
		t.Errorf("%+v, %q, %v", blocks, text, err)
	}
	if n := blocks[0].Nodes(); !reflect.DeepEqual(n, []string{"n1", "n2"}) || blocks[1].Nodes() != nil {
		t.Errorf("nodes %v, %v", n, blocks[1].Nodes())
	}
}

func TestSession(t *testing.T) {
	got, ok := Block{Info: "console n2 fails", Text: "$ a \\\n  b\none\n\ntwo\n$ c\n"}.Session()
	want := Session{Node: "n2", Fails: true, Steps: []Step{{"a \\\n  b", "one\n\ntwo\n"}, {"c", ""}}}
	if !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %t", got, ok)
	}
	for _, info := range []string{"console", "sh n1"} {
		if _, ok := (Block{Info: info}).Session(); ok {
			t.Errorf("a block marked %q is a session", info)
		}
	}
}

// e2e/manual_guides_test.go runs these files and sessions.
func TestEachGuideOpensWithAFileAndItsOutput(t *testing.T) {
	hasOutput := func(s Step) bool { return s.Shown != "" }
	for _, page := range files(t, "docs/guides/*.md") {
		blocks, _, err := Read(page)
		if err != nil {
			t.Fatal(err)
		}
		if len(blocks) < 2 || blocks[0].File() == "" {
			t.Errorf("%s: the first block is not marked file=NAME, or nothing follows it", page)
			continue
		}
		session, _ := blocks[1].Session()
		if !slices.ContainsFunc(session.Steps, hasOutput) {
			t.Errorf("%s:%d: expected a block marked \"console NODE\", with commands and output", page, blocks[1].Line)
		}
	}
}

func TestEachComposeFileOfAGuideIsDeployed(t *testing.T) {
	for _, page := range files(t, "docs/guides/*.md") {
		blocks, _, err := Read(page)
		if err != nil {
			t.Fatal(err)
		}
		for i, b := range blocks {
			isCompose := strings.Contains("\n"+b.Text, "\nservices:")
			if isCompose && (b.File() == "" || !deploys(blocks[i+1:], b.File())) {
				t.Errorf("%s:%d: expected the mark file=NAME, and then a session that deploys the file", page, b.Line)
			}
		}
	}
}

// deploys reports whether a session deploys a file before another block replaces it.
func deploys(blocks []Block, file string) bool {
	deploysIt := func(s Step) bool {
		has := func(word string) bool { return slices.Contains(strings.Fields(s.Command), word) }
		isDefault := file == "compose.yml" && has("up") && !has("-f")
		starts := (has("deploy") || has("up")) && !has("--dry-run")
		return starts && (has(file) || isDefault)
	}
	for _, b := range blocks {
		if b.File() == file {
			return false
		}
		if session, _ := b.Session(); slices.ContainsFunc(session.Steps, deploysIt) {
			return true
		}
	}
	return false
}

func TestHiddenWarnings(t *testing.T) {
	const disk, port = "warning: the disk is full", "web: Warning: port 80 is taken"
	for shown, want := range map[string][]string{
		"…\ndone\n":                {disk, port},
		"warning: the disk …\n…\n": {port},
		port + "\n" + disk + "\n":  nil,
	} {
		got := Step{Shown: shown}.HiddenWarnings("note: hello\n" + disk + "\n" + port + "\ndone\n")
		if !slices.Equal(got, want) {
			t.Errorf("the page shows %q: got %q, want %q", shown, got, want)
		}
	}
}

func TestCommands(t *testing.T) {
	got := Commands("a 'b c' \"d\\\" e\" # f\n" + "g \\\n  h >/dev/null 2>&1 && i; (j) | k\n" + "rm $(ls -a | tail) \"$(m)\"n\n")
	want := [][]string{{"a", "b c", `d" e`}, {"g", "h"}, {"i"}, {"j"}, {"k"}, {"ls", "-a"}, {"tail"}, {"m"}, {"rm", "X", "Xn"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
