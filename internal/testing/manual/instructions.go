package manual

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Instructions are the commands of some pages, for a test that follows them.
type Instructions struct {
	t     testing.TB
	parts []string
}

var commentLine = regexp.MustCompile(`(?m)^# .*\n`)

// ReadInstructions reads the code blocks of pages. A comment line divides a block into parts.
func ReadInstructions(t testing.TB, pages ...string) Instructions {
	t.Helper()
	in := Instructions{t: t}
	for _, page := range pages {
		blocks, _, err := Read(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range blocks {
			in.parts = append(in.parts, commentLine.Split(b.Text, -1)...)
		}
	}
	return in
}

// Part returns the only part that contains an excerpt.
func (in Instructions) Part(excerpt string) string {
	in.t.Helper()
	return in.only(slices.Clone(in.parts), excerpt)
}

// Line returns the only line that contains an excerpt.
func (in Instructions) Line(excerpt string) string {
	in.t.Helper()
	return in.only(slices.Collect(strings.Lines(in.Part(excerpt))), excerpt)
}

func (in Instructions) only(texts []string, excerpt string) string {
	in.t.Helper()
	texts = slices.DeleteFunc(texts, func(text string) bool { return !strings.Contains(text, excerpt) })
	if len(texts) != 1 {
		in.t.Fatalf("%d instructions contain %q, want 1", len(texts), excerpt)
	}
	return texts[0]
}
