package main

// flowBugs are bugs in the counting of connections.
func flowBugs() []Bug {
	return []Bug{{
		Name: "flows-present-owner", File: "doctor/flows/names.go",
		Old:  "if t.Before(o.Until) {",
		New:  "if false {",
		Test: Test{"doctor/flows", "TestAddressIsNamedByItsOwnerAtTheTime"},
		Why:  "A new task gets the connections of the one that had its address.",
	}, {
		Name: "flows-since-ignored", File: "doctor/flows/history.go",
		Old:  "in.Cursor > cursor && in.Last >= begin",
		New:  "in.Cursor > cursor",
		Test: Test{"doctor/flows", "TestNumbersAreThoseOfTheTimeAskedFor"},
		Why:  "--since shows the numbers of the whole hour.",
	}, {
		Name: "flows-counters-are-drift", File: "internal/linux/nft/observe.go",
		Old:  "if s.Dynamic > 0 {",
		New:  "if false {",
		Test: Test{"overlay/tally/kernel", "TestKernelEachConnectionCountsOnce"},
		Why:  "Each check of a sandbox deletes its counters.",
	}, {
		Name: "flows-deleted-counter-remembered", File: "agent/flowloop/loop.go",
		Old:  "l.history.Deleted(id, counter)",
		New:  "_ = counter",
		Test: Test{"agent/flowloop", "TestKernelCountsOutlast"},
		Why:  "A client that connects every ten minutes is counted once.",
	}}
}
