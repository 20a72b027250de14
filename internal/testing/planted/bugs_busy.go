package main

// busyBugs are bugs in the patience with the busy nodes of a large cluster.
func busyBugs() []Bug {
	return []Bug{{
		Name: "busy-peer-suspected", File: "gossip/member/patience.go",
		Old:  "deadline.Add(c.patience)",
		New:  "deadline.Add(0)",
		Test: Test{"gossip/member", "TestAPeerThatAnswersLateIsNotSuspectedInALargeCluster"},
		Why:  "Late answers cause suspicions, whose work makes more answers late.",
	}, {
		Name: "busy-though-gone", File: "manager/dispatcher/nudge.go",
		Old:  "allowed || hostGone",
		New:  "allowed || hostGone && nodes < 0",
		Test: Test{"manager/dispatcher", "TestASilentAgentOfALargeClusterStaysWhileItsKernelAnswers"},
		Why:  "A host that is gone keeps its session.",
	}, {
		Name: "busy-ping-without-grace", File: "internal/timing/roundtrip/meter.go",
		Old:  "limit+lag.Grace()",
		New:  "limit+0*lag.Grace()",
		Test: Test{"internal/timing/roundtrip", "TestAnUnansweredPingClosesTheConnectionAfterTheGrace"},
		Why:  "A late node gives up a healthy manager.",
	}, {
		Name: "busy-checkups-unslowed", File: "manager/internal/fanout/paced.go",
		Old:  "l.AtOnce-len(late) >= leastAtOnce",
		New:  "false",
		Test: Test{"manager/internal/fanout", "TestTimeoutsAmongManyNodesSlowTheRoundDown"},
		Why:  "doctor overloads the nodes, and examines none.",
	}, {
		Name: "busy-dead-probed-often", File: "agent/internal/pathloop/absent.go",
		Old:  "	*s = next\n",
		New:  "",
		Test: Test{"agent/internal/pathloop", "TestALargeClusterProbesSilentNodesSeldom"},
		Why:  "The probes of dead nodes flood the LAN.",
	}}
}
