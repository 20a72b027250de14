package archtest

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

var rewrite = flag.Bool("rewrite", false, "lower the counts in "+allowanceFile+" to today's")

const (
	root          = "../../.."
	maxWidth      = 120
	tabWidth      = 4
	allowanceFile = "testdata/wide-lines.txt" // the number of wider lines that each file may keep
)

func TestNoMoreWideLines(t *testing.T) {
	allowed := readAllowance(t)
	cmd := exec.Command("git", "ls-files", "--cached", "--others", "--exclude-standard", "*.go", ":!*.pb.go")
	cmd.Dir = root
	names, err := cmd.Output()
	if err != nil {
		t.Skipf("git cannot list the files here: %v", err)
	}
	kept := map[string]int{}
	for _, name := range strings.Fields(string(names)) {
		text, err := os.ReadFile(filepath.Join(root, name))
		if os.IsNotExist(err) {
			continue // deleted, and not yet committed
		} else if err != nil {
			t.Fatal(err)
		}
		wide := wideLines(string(text))
		if len(wide) > allowed[name] {
			t.Errorf("%s may have %d lines over %d columns, and has these: %v", name, allowed[name], maxWidth, wide)
		}
		if n := min(len(wide), allowed[name]); n > 0 {
			kept[name] = n
		}
	}
	if *rewrite {
		writeAllowance(t, kept)
	}
}

func TestWideLines(t *testing.T) {
	full := strings.Repeat("é", maxWidth-tabWidth)
	if got := wideLines("\t" + full + "\n\t" + full + "x\n\n\t\t" + full); !slices.Equal(got, []int{2, 4}) {
		t.Errorf("lines %v", got)
	}
}

// wideLines returns the numbers of the lines that are wider than maxWidth.
func wideLines(text string) (numbers []int) {
	for i, line := range strings.Split(text, "\n") {
		if utf8.RuneCountInString(line)+(tabWidth-1)*strings.Count(line, "\t") > maxWidth {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

func readAllowance(t *testing.T) map[string]int {
	text, err := os.ReadFile(allowanceFile)
	if err != nil {
		t.Fatal(err)
	}
	allowed := map[string]int{}
	for line := range strings.Lines(string(text)) {
		var name string
		var n int
		if _, err := fmt.Sscan(line, &name, &n); err != nil {
			t.Fatalf("%s: %q: %v", allowanceFile, line, err)
		}
		allowed[name] = n
	}
	return allowed
}

func writeAllowance(t *testing.T, allowed map[string]int) {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(allowed)) {
		text = fmt.Appendln(text, name, allowed[name])
	}
	if err := os.WriteFile(allowanceFile, text, 0o644); err != nil {
		t.Fatal(err)
	}
}
