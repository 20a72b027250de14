package main

// captureBugs are bugs in captures and in the dashboard.
func captureBugs() []Bug {
	return []Bug{{
		Name: "capture-unordered", File: "doctor/capture/collect.go",
		Old:  "c.file.release(time.Now().Add(-holdFor))",
		New:  "c.file.release(time.Now())",
		Test: Test{"doctor/capture", "TestAllPacketsArriveInOrder"},
		Why:  "An answer stands before its request from a distant node.",
	}, {
		Name: "capture-fills-the-session", File: "doctor/capture/fetch.go",
		Old:  "time.After(min(took, time.Second))",
		New:  "time.After(0)",
		Test: Test{"doctor/capture", "TestAFloodUses"},
		Why:  "On a slow link, every heartbeat waits behind packets.",
	}, {
		Name: "capture-exceeds-its-size", File: "doctor/capture/file.go",
		Old:  "limit != 0 && size > limit",
		New:  "limit != 0 && f.size > limit",
		Test: Test{"doctor/capture", "TestCountAndSize"},
		Why:  "The file is larger than --max-size.",
	}, {
		Name: "dashboard-note-hides-a-fault", File: "client/dashboard/findings.go",
		Old:  `case kind != "node" && worst < warning:`,
		New:  `case kind != "node":`,
		Test: Test{"client/dashboard", "TestFindingsMark"},
		Why:  "A service with a fault and a note is only a warning.",
	}}
}
