package cli

import (
	"fmt"
	"slices"
	"testing"
)

func TestTheSummaryCountsANoteOfManyNodesOnce(t *testing.T) {
	rows := []finding{
		{Check: "clock", Verdict: "note", Kind: "node", Object: "n1"},
		{Check: "clock", Verdict: "note", Kind: "node", Object: "n2"},
		{Check: "spread", Verdict: "note", Kind: "service", Object: "web"},
		{Check: "spread", Verdict: "note", Kind: "service", Object: "db"},
		{Check: "disk", Verdict: "wrong", Kind: "node", Object: "n1"},
	}
	if got := distinctNotes(rows); got != 3 {
		t.Errorf("got %d notes, want 3", got)
	}
}

func TestDoctorSaysOnceThatTimeRanOut(t *testing.T) {
	passed := finding{Check: "tasks", Verdict: "ok", Kind: "service", Object: "db"}
	rows := []finding{passed, {Check: "tasks", Verdict: "note", Kind: "node", Object: "n1"}}
	for i := range 50 {
		rows = append(rows, finding{Check: "tasks", Verdict: "note", Kind: "service", Object: fmt.Sprint("s", i)})
	}
	if got := foldUnexamined(slices.Clone(rows[:3])); !slices.Equal(got, rows[:3]) {
		t.Errorf("the note of a single service has become %v", got)
	}
	const want = "tasks of the services s0,s1,s2 and 47 more were not examined: time ran out on n1"
	if got := foldUnexamined(rows); len(got) != 2 || got[0] != passed || got[1].Found != want {
		t.Errorf("got %v, want the note %q", got, want)
	}
}
