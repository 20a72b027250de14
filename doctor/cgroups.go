package doctor

import "strings"

// Limits tells whether the daemon can enforce the limits of tasks.
type Limits struct {
	Missing []string // cgroup controllers that it cannot use
	Cure    string
}

func limits(f Facts) []Finding {
	switch {
	case f.Limits == nil:
		return nil
	case len(f.Limits.Missing) == 0:
		return []Finding{{Check: "limits", Verdict: OK, Found: "cpu, memory and pids of tasks can be limited"}}
	}
	found := "cgroup controllers are unavailable, so tasks with these limits cannot run here: " +
		strings.Join(f.Limits.Missing, ", ")
	return []Finding{{Check: "limits", Verdict: Note, Found: found, Cure: f.Limits.Cure}}
}
