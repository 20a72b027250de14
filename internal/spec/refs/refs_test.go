package refs

import (
	"strings"
	"testing"
)

func TestAReferenceIsAWholeNameOrOneUpToADot(t *testing.T) {
	const id, node = "3f0123456789abcdef0123456", "db0123456789abcdefghijklm"
	all := []Workload{
		{"1", "db-test.1.x", true}, {"2", "web.10.x", true}, {id, "web.1." + id, true}, {"4", "log." + node + ".x", true},
		{"5", "db.test", false}, {node, "log", false},
	}
	for ref, want := range map[string]string{
		"": "", "db": "", "db-": "", "web.": "", "we": "", "web.1.3f": "", "log.db": "",
		"db-test": "1", "db.test": "5", "web": "2 " + id, "web.1": id, "web.1.3f0123456789": id, "3f": id,
		"log": node, "log.db0123456789": "4", "db01": node,
	} {
		var ids []string
		for _, w := range Workloads(ref, all, func(w Workload) Workload { return w }) {
			ids = append(ids, string(w.ID))
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("%q means %q, want %q", ref, got, want)
		}
	}
}
