package main

// taskLogBugs are bugs in the logs of tasks.
func taskLogBugs() []Bug {
	return []Bug{{
		Name: "task-log-drops-a-burst", File: "agent/executor/process/logqueue.go",
		Old:  "if quick {",
		New:  "if quick && false {",
		Test: Test{"agent/executor/process", "TestOnlyAHealthyDisk"},
		Why:  "A long burst loses lines on a healthy disk.",
	}, {
		Name: "task-log-waits-for-a-slow-disk", File: "agent/executor/process/logqueue.go",
		Old:  "if quick {",
		New:  "if quick || true {",
		Test: Test{"agent/executor/process", "TestOnlyAHealthyDisk"},
		Why:  "A workload runs at the speed of a slow disk.",
	}, {
		Name: "task-log-trims-the-smallest", File: "agent/executor/process/logtrim.go",
		Old:  "cmp.Compare(a.size, b.size)",
		New:  "cmp.Compare(b.size, a.size)",
		Test: Test{"agent/executor/process", "TestTrimTakes"},
		Why:  "A chatty task displaces the logs of other services.",
	}, {
		Name: "task-log-loses-the-first-failure", File: "agent/executor/process/logtrim.go",
		Old:  "i = ended[1]",
		New:  "i = ended[0]",
		Test: Test{"agent/executor/process", "TestTrimTakes"},
		Why:  "A crash loop displaces the output that explains it.",
	}}
}
