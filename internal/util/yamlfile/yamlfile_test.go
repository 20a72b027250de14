package yamlfile

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestMissingSpaceIsReportedAtItsLine(t *testing.T) {
	text := "services:\n"
	for i := range 5 {
		text += fmt.Sprintf("  s%d:\n    image: app\n    deploy:\n      replicas: 2\n      mode: replicated\n", i)
	}
	lines := strings.SplitAfter(text, "\n")
	for i, line := range lines {
		if !strings.HasPrefix(line, " ") {
			continue
		}
		slipped := slices.Clone(lines)
		slipped[i] = line[1:]
		// The first key of a mapping sets its indentation, so the parser can only object to the next line.
		_, fault := Parse(strings.Join(slipped, ""))
		isFirstKey := i == 1 || strings.Contains(line, "image") || strings.Contains(line, "replicas:")
		if !isFirstKey && (fault == nil || fault.Line != i+1) {
			t.Errorf("one space too few in line %d: %v", i+1, fault)
		}
	}
}

func TestFaultsNameTheirCause(t *testing.T) {
	for text, want := range map[string]string{
		"a:\n  b: 1\n c: 2\n": "line 3: this is not YAML: did not find expected key, " +
			"while parsing a block mapping that begins in line 1",
		"a: 1\nb: 'x\nc: 2\n":   "while scanning a quoted scalar that begins in line 2",
		"a: 1\nb: *c\n":         "line 2: this is not YAML: unknown anchor 'c'",
		"a:\n\t- b\n":           "line 2: this is not YAML: the line is indented by a tab",
		"a: 1\nb:\u00a02\nc: 3": "line 2: this is not YAML: the line has a no-break space",
		"```yaml\na: 1\n```":    "line 1: this is not YAML: remove the fences",
		"a: 1\n---\nb: 2\n":     "line 2: a second document begins",
	} {
		if _, fault := Parse(text); fault == nil || !strings.Contains(fault.Error(), want) {
			t.Errorf("%q: %v, want %q", text, fault, want)
		}
	}
}

func TestEmptyDocumentsDoNotCount(t *testing.T) {
	top, fault := Parse("---\n# nothing\n---\na: 1\n---\n")
	if fault != nil || top.Line != 4 {
		t.Errorf("%+v, %v", top, fault)
	}
}
