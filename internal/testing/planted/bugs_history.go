package main

// historyBugs lead to answers that a single copy of the state would never give. Each of them needs a fault at the right
// moment.
func historyBugs() []Bug {
	const dir = "manager/raftnode"
	histories := Test{"manager", "TestHistories"}
	return []Bug{{
		Name: "history-stale-read", File: "manager/propose.go",
		Old:  "if err := node.Linearize(ctx); err != nil {",
		New:  "if err := ctx.Err(); err != nil {",
		Test: histories,
		Why:  "A manager answers reads from its own state, which may be behind what another one has acknowledged.",
	}, {
		Name: "history-lost-write", File: dir + "/log.go",
		Old:  "n.wal.Append(b, n.mustSync(b))",
		New:  "n.wal.Append(b, false)",
		Test: histories,
		Why:  "A write is acknowledged before it is on the disks of a majority, and lost with their power.",
	}}
}
