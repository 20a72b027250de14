package main

// busyBugs are bugs in the patience with busy, hung and dead nodes.
func busyBugs() []Bug {
	return []Bug{{
		Name: "hung-manager-unnoticed", File: "agent/session/silence.go",
		Old:  "	if period <= 0 {",
		New:  "	if period >= 0 {",
		Test: Test{"agent/session", "TestAnAgentLeavesOnlyAManagerThatBreaksItsPromiseOfHeartbeats"},
		Why:  "The agents of a hung manager go down with it.",
	}, {
		Name: "lease-waits-for-dead-manager", File: "agent/session/presence.go",
		Old:  "time.After(timeout)",
		New:  "time.After(time.Hour)",
		Test: Test{"agent/session", "TestADeadManagerDoesNotUseUpTheLeaseOfAHome"},
		Why:  "A home with a short lease is fenced when one manager dies.",
	}, {
		Name: "busy-ping-without-grace", File: "internal/timing/roundtrip/meter.go",
		Old:  "limit+lag.Grace()",
		New:  "limit+0*lag.Grace()",
		Test: Test{"internal/timing/roundtrip", "TestAnUnansweredPingClosesTheConnectionAfterTheGrace"},
		Why:  "A late node gives up a healthy manager.",
	}, {
		Name: "busy-checkups-unslowed", File: "manager/fanout/paced.go",
		Old:  "l.AtOnce-len(late) >= leastAtOnce",
		New:  "false",
		Test: Test{"manager/fanout", "TestTimeoutsAmongManyNodesSlowTheRoundDown"},
		Why:  "doctor overloads the nodes, and examines none.",
	}, {
		Name: "busy-dead-probed-often", File: "agent/pathloop/absent.go",
		Old:  "	*s = next\n",
		New:  "",
		Test: Test{"agent/pathloop", "TestALargeClusterProbesSilentNodesSeldom"},
		Why:  "The probes of dead nodes flood the LAN.",
	}}
}
