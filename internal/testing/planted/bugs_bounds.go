package main

// boundBugs are bugs in the memory budget and in other limits.
func boundBugs() []Bug {
	return []Bug{{
		Name: "bound-extends-quadratic", File: "client/docker/compose/extends.go",
		Old:  "r.indexes[top.position] = index",
		New:  "",
		Test: Test{"client/docker/compose", "TestExtendsIsLinearInTheServices"},
		Why:  "Each extends lists all services of its file again.",
	}, {
		Name: "bound-late-warning", File: "internal/spec/limits/budget.go",
		Old:  "warningPercent = 80",
		New:  "warningPercent = 99",
		Test: Test{"internal/spec/limits", "TestWarningBeginsAtEightyPercent"},
		Why:  "Nothing warns before the budget is used up.",
	}, {
		Name: "bound-task-per-attempt", File: "manager/orchestrator/history.go",
		Old:  "limits.History(s.clusterSpec, s.Spec.Task.Restart.MaxAttempts)",
		New:  "max(limits.History(s.clusterSpec, 0), s.Spec.Task.Restart.MaxAttempts+1)",
		Test: Test{"manager/planner", "TestManyAttemptsTakeLittleRoom"},
		Why:  "Each restart attempt keeps a task.",
	}, {
		Name: "loop-hides-first-failure", File: "manager/orchestrator/history.go",
		Old:  "return firstFailure, keepFrom + 1",
		New:  "return nil, keepFrom",
		Test: Test{"manager/orchestrator", "TestHistoryKeepsTheFirstFailureOfASeries"},
		Why:  "A crash loop deletes the task that began it.",
	}, {
		Name: "loop-fills-history", File: "internal/util/series/series.go",
		Old:  "e.index >= l.Ends &&",
		New:  "false &&",
		Test: Test{"internal/util/series", "TestLoopsDisplaceNothing"},
		Why:  "A long series displaces other events.",
	}, {
		Name: "loop-flushes-node-events", File: "agent/local/store/history.go",
		Old:  "return string(e.Sandbox.ServiceID)",
		New:  "return e.ID",
		Test: Test{"agent/local/store", "TestCrashLoopsFlushNoOtherEvent"},
		Why:  "Each task of a crash loop is a series of its own.",
	}, {
		Name: "loop-flushes-cluster-events", File: "manager/evidence.go",
		Old:  "e.Revision <= upTo",
		New:  "false",
		Test: Test{"manager", "TestCrashLoopFlushesNoNews"},
		Why:  "Events end with the ring.",
	}, {
		Name: "bound-template-text", File: "internal/spec/secrets/meter.go",
		Old:  "maxTexts  = 64 << 20",
		New:  "maxTexts  = 640 << 20",
		Test: Test{"internal/spec/secrets", "TestTemplatesAreBounded|TestTheTemplatesOfATaskShareTheLimits"},
		Why:  "A template may take most of a small host's memory.",
	}, {
		Name: "bound-quoted-config", File: "internal/spec/secrets/template.go",
		Old:  "	switch {\n	case r.confidential:",
		New:  "	switch {\n	case true:\n	case r.confidential:",
		Test: Test{"internal/spec/secrets", "TestTheErrorOfATaskQuotesNoConfig"},
		Why:  "The read-only role sees a config in the error of a task.",
	}, {
		Name: "bound-unpaged-list", File: "client/docker/dockerapi/list.go",
		Old:  "pageSize = 1000",
		New:  "pageSize = 0",
		Test: Test{"client/docker/dockerapi", "TestListsAreSentPageByPage"},
		Why:  "A manager holds all tasks in memory for each request.",
	}, {
		Name: "bound-unchecked-stack", File: "client/docker/stack/plan.go",
		Old:  "		err = p.check(ctx)\n",
		New:  "",
		Test: Test{"client/docker/stack", "TestTheManagersCheckAStackBeforeTheFirstChange"},
		Why:  "A deploy passes --dry-run, and then stops halfway.",
	}, {
		Name: "stack-empties-a-password-silently", File: "client/docker/compose/variables.go",
		Old:  "	p.unset = name\n	r.refuseIfActive(p)\n",
		New:  "",
		Test: Test{"client/docker/compose", "TestForms"},
		Why:  "A redeploy from a shell without the password removes it from the service.",
	}, {
		Name: "stack-bind-leaves-its-data", File: "manager/volumeplacement/binds.go",
		Old:  "		n.holder = n.anchors[0].Node\n",
		New:  "		n.anchors = nil\n",
		Test: Test{"manager/planner", "TestScripts"},
		Why:  "A service starts on an empty folder while the node with its data is down.",
	}, {
		Name: "polling-keeps-every-state", File: "manager/controlapi/page.go",
		Old:  "		s.kept.finish(p.v.Revision())\n",
		Test: Test{"manager/controlapi", "TestPollingKeepsFewStates"},
		Why:  "A client that polls during a rollout takes a manager beyond its memory budget.",
	}}
}
