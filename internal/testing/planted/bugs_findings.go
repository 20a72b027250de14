package main

// findingsBugs are bugs in doctor's judgement of a cluster.
func findingsBugs() []Bug {
	const dir = "manager/findings"
	return []Bug{{
		Name: "findings-blame-any-rule", File: dir + "/paths.go",
		Old:  "float64(min(len(in.rulesAt(end, p, port)), 1))/1000",
		New:  "float64(min(len(in.rulesAt(end, p, port)), 1))",
		Test: Test{dir, "TestBlameFallsOnTheCause"},
		Why:  "A healthy node is blamed because it has a firewall.",
	}, {
		Name: "findings-outlive-a-restart", File: dir + "/nodes.go",
		Old:  " && then.Epoch == now.Epoch",
		New:  "",
		Test: Test{dir, "TestOldProbesOfARestartedNodeDoNotCount"},
		Why:  "The dashboard blames a firewall for a node that has restarted.",
	}, {
		Name: "findings-router-takes-address", File: dir + "/lan.go",
		Old:  "len(others) > 0 && len(others) < len(p.GetMacs())",
		New:  "len(others) > 0",
		Test: Test{dir, "TestOnlyAnotherHostTakesAnAddress"},
		Why:  "Routers that answer for all hosts count as intruders.",
	}}
}
