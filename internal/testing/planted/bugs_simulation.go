package main

// simulationBugs are bugs in the interaction of parts that work correctly on their own. They appear when a cluster is
// partitioned and healed.
func simulationBugs() []Bug {
	return []Bug{{
		Name: "plan-stale-rollback", File: "manager/state/plan.go",
		Old: "x.changes[earlierChanges:]); conflict != nil {",
		New: "x.changes[earlierChanges:]); conflict != nil &&\n" +
			"!slices.ContainsFunc(cmds, func(c Command) bool { _, ok := c.(RollbackService); return ok }) {",
		Test: newSeeds,
		Why:  "An automatic rollback undoes an update that is committed just before it.",
	}, {
		Name: "session-late-report", File: "manager/state/apply.go",
		Old:  "	case x.s.IsSuperseded(b.Session):\n",
		New:  "	case false:\n",
		Test: Test{"e2e/simulation", "TestScripts/late-report"},
		Why:  "A manager that was cut off replaces a node's report by an older one, which then stays.",
	}, {
		Name: "session-ack-of-another-epoch", File: "agent/session/stream.go",
		Old:  "	if s.hasStreamSet && s.applied > *acknowledged {\n",
		New:  "	if s.applied > *acknowledged {\n",
		Test: Test{"e2e/simulation", "TestScripts/second-restore"},
		Why:  "After a second restore, tasks are stopped while the balancers of other nodes still lead to them.",
	}, {
		Name: "data-two-writers", File: "agent/task/precedes.go",
		Old:  "		return next.Spec.HasData()\n",
		New:  "		return false\n",
		Test: newSeeds,
		Why:  "After a restore, a task starts on the volume of one that still stops.",
	}, {
		Name: "data-never-ready", File: "agent/task/report.go",
		Old:  "	return differs(st, t.Status)\n",
		New:  "	return st.State != t.Status.State\n",
		Test: Test{"agent/task", "TestRestartedDaemonReportsExactlyWhatHasChanged"},
		Why:  "An update waits for ever if a daemon restarts while it pulls the new image.",
	}, {
		Name: "data-leaves-its-volume", File: "manager/scheduler/datanode.go",
		Old:  "	case !p.finder.FailsOver(t):\n",
		New:  "	case false:\n",
		Test: newSeeds,
		Why:  "A drain gives a database an empty volume.",
	}, {
		Name: "data-fenced-too-early", File: "manager/orchestrator/lost.go",
		Old:  "			giveUp = s.hasFenceExpired(t, n.Status.Since)\n",
		New:  "			giveUp = n.ID != \"\"\n",
		Test: newSeeds,
		Why:  "The successor of a fenced task starts while that still writes.",
	}, {
		Name: "data-clock-step-unnoticed", File: "internal/timing/logclock/logclock.go",
		Old:  "step.Abs() > tolerance",
		New:  "false",
		Test: newSeeds,
		Why:  "A step of the leader's clock ends the wait for a fenced task.",
	}, {
		Name: "data-given-up-for-nothing", File: "manager/orchestrator/lost.go",
		Old:  "		giveUp := slotRemoved\n",
		New:  "		giveUp := true\n",
		Test: newSeeds,
		Why:  "An outage ends a task that can only start again in the same place.",
	}, {
		Name: "cut-withdraw-what-ended", File: "agent/task/decide.go",
		Old:  "	if in.Told.Terminal() {\n		return gossip.EndpointUnknown\n	}\n	return gossip.EndpointDraining\n",
		New:  "	return gossip.EndpointUnknown\n",
		Test: Test{"agent/task", "TestDecide"},
		Why:  "A task that ends while no manager answers stays in names and balancers: without a row the managers' word counts.",
	}, {
		Name: "cut-no-grace-for-a-new-leader", File: "manager/orchestrator/nodes.go",
		Old:  "	if reconnectEnd := p.leaderSince.Add(min(d, reconnectTime)); reconnectEnd.After(end) {\n		end = reconnectEnd\n	}\n",
		Test: Test{"manager/planner", "TestScripts/grace"},
		Why:  "A node that lost its session before there was no leader for long is given up by the next one at once, though it is well.",
	}, {
		Name: "cut-stop-before-the-own-balancers-know", File: "agent/task/decide.go",
		Old:  "		if !in.Workload.Stopping && !in.InBalancers && (",
		New:  "		if !in.Workload.Stopping && (",
		Test: newSeeds,
		Why:  "A node that comes back stops the tasks that were given up meanwhile, and its own ports still lead to them.",
	}, {
		Name: "cut-stale-word-counts", File: "overlay/gossip/usable.go",
		Old:  "{sure, alive, unhealthy, doubtful,",
		New:  "{sure, unhealthy, doubtful,",
		Test: Test{"overlay/gossip", "TestUsable"},
		Why:  "When the managers' last word has everybody in doubt, the dead are tried like the living.",
	}, {
		Name: "cut-wait-for-strangers", File: "overlay/gossip/member/rows.go",
		Old:  "		case n != nil || m.list != nil && time.Since(m.listedSince[id]) >= contactTimeout:\n",
		New:  "		case n != nil || m.list != nil && time.Since(m.listedSince[id]) >= 1000*contactTimeout:\n",
		Test: Test{"overlay/gossip/member", "TestWhoIsNeverMetIsDead"},
		Why:  "A daemon that starts on a node which is cut off never doubts the nodes that it has never met.",
	}, {
		Name: "cut-forget-what-was-sent", File: "manager/dispatcher/feed.go",
		Old:  "	if changed {\n		f.sentRevision",
		New:  "	if changed && len(d.Set.Tasks) > 0 {\n		f.sentRevision",
		Test: Test{"manager/dispatcher", "TestFeedIsContiguous"},
		Why:  "A delta is made against another set than the agent has.",
	}, {
		Name: "cut-acknowledge-at-once", File: "manager/dispatcher/feed.go",
		Old:  "	if f.appliedRevision >= f.sentRevision {\n		upTo = max(f.appliedRevision, f.checkedRevision)\n	}\n",
		New:  "	upTo = max(f.appliedRevision, f.checkedRevision)\n",
		Test: newSeeds,
		Why:  "What was sent to a node counts as applied there: tasks are stopped that it still leads to.",
	}, {
		Name: "cut-go-back-to-an-older-set", File: "agent/session/fold.go",
		Old:  " && set.Revision < than.Revision\n",
		New:  " && set.Revision > than.Revision\n",
		Test: newSeeds,
		Why:  "An agent takes old sets and passes over new ones.",
	}}
}
