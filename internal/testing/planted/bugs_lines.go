package main

// lineBugs are bugs in the handling of slow and metered lines.
func lineBugs() []Bug {
	return []Bug{{
		Name: "line-down-at-once", File: "manager/orchestrator/nodes.go",
		Old:  "p.clusterSpec.DownAfter+n.Description.ConnectGrace()",
		New:  "p.clusterSpec.DownAfter",
		Test: Test{"manager/planner", "TestANodeOnASlowLineHasLongerToReconnect"},
		Why:  "A worker on a slow line loses its tasks whenever it opens a new session.",
	}, {
		Name: "line-far-never-dead", File: "overlay/gossip/member/far.go",
		Old:  "		a.pingsLeft--\n",
		New:  "		a.pingsLeft = farPings\n",
		Test: Test{"overlay/gossip/member", "TestAFarPeerIsNoMemberButGossips"},
		Why:  "A home without power stays alive for gossip.",
	}, {
		Name: "line-impatient-probes", File: "overlay/outbound/peer.go",
		Old:  "	if p.excused > 0 {\n",
		New:  "	if p.excused < 0 {\n",
		Test: Test{"overlay/outbound", "TestASlowPathGetsNoNewSessions"},
		Why:  "A slow path is given up, and its handshake restarted, before an answer can arrive.",
	}, {
		Name: "line-idle-path-stays", File: "overlay/outbound/chooser.go",
		Old:  "changes.Port != 0 || p.overdue(in.Now)",
		New:  "changes.Port != 0",
		Test: Test{"overlay/outbound", "TestAnIdleNodeProbesSeldomAndNoticesAFault"},
		Why:  "An idle home never leaves a broken path.",
	}, {
		Name: "line-spare-port-stays", File: "overlay/outbound/ports.go",
		Old:  "		return in.Self.Endpoint.Port()\n",
		New:  "		return 0\n",
		Test: Test{"overlay/outbound", "TestAStuckNodeTriesSparePortsAndReturns"},
		Why:  "Neighbours on the LAN never find a worker again that has changed its port.",
	}, {
		Name: "line-lost-way-rests", File: "agent/pathloop/metered.go",
		Old:  "		case !metered || inTrouble:\n",
		New:  "		case !metered || inTrouble && r.sweep:\n",
		Test: Test{"agent/pathloop", "TestMeteredWaysAreCheckedSeldomUnlessUsedOrLost"},
		Why:  "The tasks of a home that is back are avoided for most of a minute.",
	}}
}
