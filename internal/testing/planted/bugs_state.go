package main

// stateBugs are bugs in the replicated state.
func stateBugs() []Bug {
	const dir = "manager/state"
	return []Bug{{
		Name: "state-forget-dedupe", File: dir + "/apply.go",
		Old:  "; ok {\n		results, err := e.results.decode()",
		New:  "; ok && false {\n		results, err := e.results.decode()",
		Test: Test{dir, "TestEntryWindow"},
		Why:  "An entry that was proposed again is applied twice.",
	}, {
		Name: "state-give-resting-address", File: dir + "/address.go",
		Old:  "isFreed && f.reusableAt > unixNano(x.m.At)",
		New:  "isFreed && f.reusableAt < 0",
		Test: Test{dir, "TestAddressRests"},
		Why:  "An address is given to another while old neighbours still have it in their tables.",
	}, {
		Name: "state-plan-resting-address", File: dir + "/address.go",
		Old:  "	if due.After(now) {\n		return netip.Addr{}, due\n	}\n",
		New:  "	_ = now\n",
		Test: Test{dir, "TestPoolWaitsForARest"},
		Why:  "The allocator proposes addresses that still rest, over and over.",
	}, {
		Name: "state-forget-freeing", File: dir + "/apply_task.go",
		Old:  "	endpoints := x.s.endpointsOf(t.ID)\n",
		New:  "	var endpoints []model.Endpoint\n",
		Test: Test{"manager/planner", "TestScripts"},
		Why:  "A task that ended keeps its addresses until it is forgotten.",
	}, {
		Name: "state-two-holders", File: dir + "/address.go",
		Old:  "		return reject(FailedPrecondition, \"address %s of network %s is held by %s\", a, n.Spec.Name, x.s.describeHolder(h))\n",
		New:  "		return nil\n",
		Test: Test{dir, "TestRefusals|TestServiceGuards"},
		Why:  "A virtual address is also a task's.",
	}, {
		Name: "state-vip-twice", File: dir + "/apply_service.go",
		Old:  "if slices.Contains(c.VIPs[:i], vip) {",
		New:  "if i < 0 {",
		Test: Test{dir, "TestServiceGuards"},
		Why:  "A service is given one address twice.",
	}, {
		Name: "state-two-services-on-a-port", File: dir + "/apply_service.go",
		Old:  "if other == string(id) || p.Mode",
		New:  "if other != \"\" || p.Mode",
		Test: Test{dir, "TestServiceGuards"},
		Why:  "Two services publish one port, and each node leads to another of them.",
	}, {
		Name: "state-status-falls", File: dir + "/apply_task.go",
		Old:  "old.Terminal() || c.Status.State < old || c.Status == t.Status {",
		New:  "old == c.Status.State && c.Status == t.Status {",
		Test: Test{dir, "TestTaskStatesOnlyRise"},
		Why:  "A report that was late on its way raises the dead.",
	}, {
		Name: "state-old-agent-acknowledges", File: dir + "/apply_session.go",
		Old:  "n.Epoch != c.Epoch || c.Revision <= n.Applied {",
		New:  "c.Revision <= n.Applied {",
		Test: Test{dir, "TestAcknowledge"},
		Why:  "What an agent had applied counts for its successor, which began with an older set.",
	}, {
		Name: "state-old-agent-reports", File: dir + "/apply_task.go",
		Old:  "!ok || c.Epoch != 0 && c.Epoch != n.Epoch {",
		New:  "!ok || n.ID == \"\" {",
		Test: Test{dir, "TestTaskStatesOnlyRise"},
		Why:  "An agent that was replaced still says how tasks are.",
	}, {
		Name: "state-hash-forgets-a-rest", File: dir + "/address.go",
		Old:  "	x.s.hash -= digestFreed(key, f)\n",
		Test: Test{dir, "TestPoolWaitsForARest"},
		Why:  "The hash of a state depends on how it came about: snapshots do not open, replicas quarantine each other.",
	}, {
		Name: "state-shared-tables", File: dir + "/table.go",
		Old:  "func (t *table[V]) share() { t.ownsTree = false }",
		New:  "func (t *table[V]) share() {}",
		Test: Test{dir, "TestConcurrentUse|TestEntryWindow"},
		Why:  "A state changes under those who read it.",
	}, {
		Name: "state-reuse-raft-number", File: dir + "/apply_node.go",
		Old:  "		x.s.nextRaftID++\n",
		Test: Test{dir, "TestManagerGuards"},
		Why:  "Two managers get one number in the group.",
	}, {
		Name: "state-demote-the-last-manager", File: dir + "/apply_node.go",
		Old:  "	case remaining == 0:",
		New:  "	case remaining < 0:",
		Test: Test{dir, "TestManagerGuards"},
		Why:  "The last manager is demoted, and nobody can undo it.",
	}, {
		Name: "state-lost-update", File: dir + "/apply_service.go",
		Old:  "	if specChanged(version, v.SpecUpdated, v.Meta) {",
		New:  "	if false {",
		Test: Test{dir, "TestServiceGuards"},
		Why:  "One of two admins who change a service at a time loses the change in silence.",
	}, {
		Name: "state-snapshot-without-rests", File: dir + "/snapshot.go",
		Old:  "	for k, f := range s.freed.all() {",
		New:  "	for k, f := range (&table[freedAddr]{}).all() {",
		Test: Test{"manager/planner", "TestRandomSessions"},
		Why:  "A manager that starts from a snapshot forgets which addresses rest.",
	}, {
		Name: "state-entry-of-any-size", File: dir + "/encode.go",
		Old:  "		if i > 0 && bytesLeft < 0 {",
		New:  "		if i > 100 {",
		Test: Test{dir, "TestEncodeSome"},
		Why:  "The tasks of one large service fit into no entry of the log, and no plan is made any more.",
	}, {
		Name: "ca-expired-manager-for-anybody", File: "internal/auth/ca/verify.go",
		Old:  "(spare == nil || !spare(p.Node))",
		New:  "(spare != nil && !spare(p.Node))",
		Test: Test{"internal/auth/ca", "TestExpiredServer"},
		Why:  "A node takes its orders from a manager whose certificate has run out.",
	}}
}
