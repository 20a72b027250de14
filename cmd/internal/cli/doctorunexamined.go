package cli

import (
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
)

// missesTasks reports whether a finding says that tasks of a service were not examined, or that a node ran out of time.
func (f finding) missesTasks() bool { return f.Check == "tasks" && f.Verdict == string(doctor.Note) }

// foldUnexamined replaces the notes of several services about unexamined tasks by one, because they share their cause.
func foldUnexamined(rows []finding) []finding {
	names := map[string][]string{} // by kind
	for _, r := range rows {
		if r.missesTasks() {
			names[r.Kind] = append(names[r.Kind], r.Object)
		}
	}
	if len(names["service"]) < 2 {
		return rows
	}
	note := finding{
		Check: "tasks", Verdict: string(doctor.Note), Kind: "cluster",
		Found: "tasks of the services " + someNodes(names["service"], false) + " were not examined",
		Cure:  "run `swarmnet doctor` again",
	}
	if nodes := names["node"]; nodes != nil {
		note.Found += ": time ran out on " + someNodes(nodes, false)
	} else {
		note.Cure = "see the findings of the nodes, or " + note.Cure
	}
	first := slices.IndexFunc(rows, finding.missesTasks)
	return slices.Insert(slices.DeleteFunc(rows, finding.missesTasks), first, note)
}
