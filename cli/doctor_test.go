package cli

import "testing"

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
