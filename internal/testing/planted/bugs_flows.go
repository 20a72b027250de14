package main

// flowBugs are bugs in the counting of connections.
func flowBugs() []Bug {
	return []Bug{{
		Name: "flows-present-owner", File: "internal/diagnose/flows/names.go",
		Old:  "if t.Before(o.Until) {",
		New:  "if false {",
		Test: Test{"internal/diagnose/flows", "TestAddressIsNamedByItsOwnerAtTheTime"},
		Why:  "A new task gets the connections of the one that had its address.",
	}, {
		Name: "flows-since-ignored", File: "internal/diagnose/flows/history.go",
		Old:  "in.Cursor > cursor && in.Last >= begin",
		New:  "in.Cursor > cursor",
		Test: Test{"internal/diagnose/flows", "TestNumbersAreThoseOfTheTimeAskedFor"},
		Why:  "--since shows the numbers of the whole hour.",
	}, {
		Name: "flows-counters-are-drift", File: "internal/linux/nft/observe.go",
		Old:  "if s.Dynamic > 0 {",
		New:  "if false {",
		Test: Test{"internal/diagnose/flows/kernel", "TestKernelEachConnectionCountsOnce"},
		Why:  "Each check of a sandbox deletes its counters.",
	}, {
		Name: "flows-deleted-counter-remembered", File: "agent/internal/flowloop/loop.go",
		Old:  "l.history.Deleted(id, counter)",
		New:  "_ = counter",
		Test: Test{"agent/internal/flowloop", "TestKernelCountsOutlast"},
		Why:  "A client that connects every ten minutes is counted once.",
	}}
}
