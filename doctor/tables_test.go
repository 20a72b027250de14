package doctor

import (
	"strings"
	"testing"
)

func TestGossipTablesGetANoteOnlyIfFollowedOrUnusable(t *testing.T) {
	const manager = "192.0.2.1:4747"
	for name, c := range map[string]struct {
		tables GossipTables
		want   []string // a piece of each finding
	}{
		"outside a cluster":   {},
		"healthy":             {tables: GossipTables{Assignments: 5, Session: manager, Newest: 7, Publisher: "n1"}},
		"nothing has changed": {tables: GossipTables{Assignments: 5, Newest: 5, Publisher: "n1"}},
		"no session": {GossipTables{Assignments: 5, Followed: 7},
			[]string{"no session with a manager: it has the names, ports and policies of revision 7, but the tasks of revision 5"}},
		"stale session": {GossipTables{Session: manager, Followed: 7}, []string{"its manager at " + manager + " lags behind"}},
		"too large": {GossipTables{Session: manager, Publisher: "n1", Err: "large", TooLarge: true},
			[]string{"n1 has withdrawn the gossip tables, because they are too large: a node that loses"}},
		"followed until they were unusable": {GossipTables{Followed: 7, Publisher: "n1", Err: "newer level"},
			[]string{"follows", "(newer level): this node learns of no changes"}},
	} {
		var got []Finding
		for _, f := range Examine(Facts{GossipTables: c.tables}) {
			if f.Check == "tables" {
				got = append(got, f)
			}
		}
		if len(got) != len(c.want) {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
			continue
		}
		for i, f := range got {
			if f.Verdict != Note || f.Cure == "" || !strings.Contains(f.Found+f.Cure, c.want[i]) {
				t.Errorf("%s: got %+v, want a note with a fix and %q", name, f, c.want[i])
			}
		}
	}
}
