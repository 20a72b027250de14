package main

func moveBugs() []Bug {
	return []Bug{{
		Name: "move-stops-first", File: "manager/orchestrator/move.go",
		Old:  "if s.servesUntilReplaced(t) {",
		New:  "if false {",
		Test: Test{"manager/planner", "TestMovesKeepReplicasRunning"},
		Why:  "A drain stops a task before its successor serves.",
	}, {
		Name: "member-stops-beside-an-outage", File: "manager/orchestrator/budget.go",
		Old:  "len(counted) < budget",
		New:  "len(counted) <= budget",
		Test: newSeeds,
		Why:  "A drain after a bad release stops a second member.",
	}, {
		Name: "member-stops-after-its-pull", File: "manager/orchestrator/slot.go",
		Old:  " && !s.isHeldBack(t)",
		Test: Test{"manager/planner", "TestScripts/quorum"},
		Why:  "An update stops a member although another has failed during the pull.",
	}, {
		Name: "move-ignores-parallelism", File: "manager/orchestrator/move.go",
		Old:  "s.isSlotStarting(sl)",
		New:  "sl == nil",
		Test: Test{"manager/planner", "TestMovesKeepReplicasRunning"},
		Why:  "A drain stops all replicas at once.",
	}, {
		Name: "move-overlaps-writers", File: "manager/orchestrator/move.go",
		Old:  "volumeplacement.MayHaveLocalData(t.Spec) ||",
		New:  "volumeplacement.MayHaveLocalData(t.Spec) && t.Spec.LocalVolumes() != nil ||",
		Test: Test{"manager/planner", "TestScripts"},
		Why:  "Two nodes write to the same files during a drain.",
	}, {
		Name: "move-at-first-report", File: "manager/orchestrator/move.go",
		Old:  "settleTime = 20 *",
		New:  "settleTime = 0 *",
		Test: Test{"manager/planner", "TestScripts"},
		Why:  "A fault of all nodes moves tasks.",
	}, {
		Name: "move-blames-update", File: "manager/orchestrator/rollout.go",
		Old:  "!s.isNodeToBlame(sl, t)",
		New:  "!endedWithNode(t)",
		Test: Test{"manager/planner", "TestScripts"},
		Why:  "The fault of one node fails an update.",
	}, {
		Name: "move-to-sick-node", File: "manager/scheduler/conditions.go",
		Old:  "ranks[i]++",
		New:  "_ = i",
		Test: Test{"manager/planner", "TestScripts"},
		Why:  "A node with a full disk attracts tasks.",
	}}
}
