package main

// plannerBugs are bugs in the planners and in the assignments for agents.
func plannerBugs() []Bug {
	scripts := Test{"manager/planner", "TestScripts"}
	return []Bug{{
		Name: "orchestrator-host-ports-start-first", File: "manager/orchestrator/rollout.go",
		Old:  "	if len(model.HostPorts(s.Ports)) > 0 || s.Spec.KeepsAddresses() {\n		r.order",
		New:  "	if false {\n		r.order",
		Test: scripts,
		Why:  "The update of a service whose ports of the hosts are taken on every node, by itself, never ends.",
	}, {
		Name: "external-join-any-service", File: "manager/state/member.go",
		Old:  "	case v.Spec.Mode.OwnsTasks():",
		New:  "	case false:",
		Test: scripts,
		Why:  "Any node lets a sandbox of its own take connections of a service of tasks.",
	}, {
		Name: "external-drained-by-another-node", File: "manager/state/member.go",
		Old:  "	case t.Node != c.Node:",
		New:  "	case false:",
		Test: scripts,
		Why:  "A node takes another's sandbox out of its service.",
	}, {
		Name: "external-drains-for-good", File: "manager/state/member.go",
		Old:  "		if isNewRun && !st.State.Terminal() {",
		New:  "		if false {",
		Test: scripts,
		Why:  "A sandbox that was stopped once is no part of its service when it runs again.",
	}, {
		Name: "allocator-map-order", File: "manager/allocator/plan.go",
		Old: "	slices.SortFunc(todo, func(a, b model.Network) int { return cmp.Compare(a.Meta.Created, b.Meta.Created) })\n",
		New: `	unordered := map[model.NetworkID]model.Network{}
	for _, n := range todo {
		unordered[n.ID] = n
	}
	todo = todo[:0]
	for _, n := range unordered {
		todo = append(todo, n)
	}
`,
		Test: Test{"manager/planner", "TestScripts|TestRandomSessions|TestSameView"},
		Why:  "One view gives other commands each time: a new leader undoes what the old one began.",
	}, {
		Name: "allocator-new-vip-at-update", File: "manager/allocator/service.go",
		Old:  "	var out []model.VIP\n",
		New:  "	var out []model.VIP\n	v.VIPs = nil\n",
		Test: scripts,
		Why:  "A service gets another virtual address with every update, and its clients lose it.",
	}, {
		Name: "allocator-subnet-opens-early", File: "manager/allocator/plan.go",
		Old:  "sub.Adding && p.learnt(n)",
		New:  "sub.Adding",
		Test: scripts,
		Why:  "Tasks get addresses in a new subnet to which running sandboxes have no route yet.",
	}, {
		Name: "overlay-multicast-ends-with-any-endpoint", File: "overlay/step.go",
		Old:  "a.Multicast && len(differing) > 0",
		New:  "a.Multicast && len(differing) < 0",
		Test: Test{"overlay", "TestStepIsTheWholeDifference"},
		Why:  "A node gets no more multicast as soon as one of its members has gone.",
	}, {
		Name: "allocator-anothers-port", File: "manager/allocator/service.go",
		Old:  "!(held && holder.ID != v.ID) && !numbered[numberOf(q)] {",
		New:  "!(held && holder.ID == \"\") && !numbered[numberOf(q)] {",
		Test: scripts,
		Why:  "A service waits for ever for a dynamic port that another has.",
	}, {
		Name: "allocator-other-port-at-update", File: "manager/allocator/service.go",
		Old:  "	had := dynamicPorts(v.Ports)\n",
		New:  "	had := dynamicPorts(nil)\n",
		Test: scripts,
		Why:  "A service's dynamic port changes with an update.",
	}, {
		Name: "ipam-overlapping-subnets", File: "ipam/pool.go",
		Old:  "		if l := netipx.PrefixLastIP(p); l.Compare(last) > 0 {\n			last = l\n		}\n",
		Test: Test{"ipam", "TestNextSubnet"},
		Why:  "Subnets are chosen that do not begin where a subnet of their size can.",
	}, {
		Name: "ipam-give-gateway", File: "ipam/subnet.go",
		Old:  "	case a == sub.Gateway:\n		return \"gateway\"\n",
		New:  "",
		Test: Test{"ipam", "TestSubnet"},
		Why:  "A task gets the address of its gateway.",
	}, {
		Name: "orchestrator-two-in-a-slot", File: "manager/orchestrator/slot.go",
		Old:  "	if slices.ContainsFunc(sl.tasks, s.blocksSuccessor) || ",
		New:  "	if ",
		Test: scripts,
		Why:  "With stop-first, old and new task run at once.",
	}, {
		Name: "orchestrator-stop-before-all-have-heard", File: "manager/orchestrator/drain.go",
		Old:  "	case p.isAcknowledged(t.Balanced):\n",
		New:  "	case p.acknowledgedRevision() > 0:\n",
		Test: scripts,
		Why:  "A task stops while a node still sends it connections.",
	}, {
		Name: "orchestrator-no-drain-delay", File: "manager/orchestrator/drain.go",
		Old:  "!p.hasPassed(t.BalancedAt.Add(delay)):",
		New:  "!p.hasPassed(t.BalancedAt):",
		Test: scripts,
		Why:  "A task stops while Traefik still sends it requests.",
	}, {
		Name: "orchestrator-drain-forever", File: "manager/orchestrator/drain.go",
		Old:  "	case p.hasPassed(t.BalancedAt.Add(drainTimeout)):\n",
		New:  "	case p.hasPassed(t.BalancedAt.Add(1000 * drainTimeout)):\n",
		Test: scripts,
		Why:  "One node that does not answer keeps every task alive.",
	}, {
		Name: "orchestrator-serve-before-all-have-it", File: "manager/orchestrator/drain.go",
		Old:  "	return !p.mayBeInBalancers(t) || p.isAcknowledged",
		New:  "	return true || p.isAcknowledged",
		Test: scripts,
		Why:  "With start-first, the old task goes while a node does not know the new one yet.",
	}, {
		Name: "orchestrator-restart-at-once", File: "manager/orchestrator/restart.go",
		Old:  "	return t.Meta.UpdatedAt.Add(t.Spec.Restart.Delay), true",
		New:  "	return time.Time{}, true",
		Test: scripts,
		Why:  "A task that fails at its start is made again without a pause.",
	}, {
		Name: "orchestrator-endless-attempts", File: "manager/orchestrator/restart.go",
		Old:  "return ended <= uint64(policy.MaxAttempts)",
		New:  "return true",
		Test: scripts,
		Why:  "A task is restarted more often than it may be.",
	}, {
		Name: "orchestrator-stop-then-pull", File: "manager/orchestrator/slot.go",
		Old:  "pullsFirst := s.Spec.Task.Container != nil",
		New:  "pullsFirst := false",
		Test: scripts,
		Why:  "An update stops a task before its successor has the image.",
	}, {
		Name: "orchestrator-update-all-at-once", File: "manager/orchestrator/rollout.go",
		Old:  "		if inProgress && cfg.Parallelism > 0 {\n			r.replaceBudget--\n		}\n",
		New:  "		_ = inProgress\n",
		Test: scripts,
		Why:  "A roll-out does not wait for the tasks that it has just replaced.",
	}, {
		Name: "orchestrator-continue-stands-still", File: "manager/orchestrator/rollout.go",
		Old:  "	if failed && cfg.FailureAction == model.FailureContinue {",
		New:  "	if false {",
		Test: scripts,
		Why:  "An update that is to go on in spite of failures waits for ever for the first task that fails.",
	}, {
		Name: "orchestrator-no-rollback", File: "manager/orchestrator/rollout.go",
		Old:  "cfg.FailureAction == model.FailureRollback && !rollingBack",
		New:  "cfg.FailureAction == model.FailureRollback && rollingBack",
		Test: scripts,
		Why:  "A failed update is not rolled back.",
	}, {
		Name: "scheduler-all-on-one-node", File: "manager/scheduler/plan.go",
		Old:  "		g.load.Add(id, 1)\n",
		Test: scripts,
		Why:  "All tasks of one plan go to one node.",
	}, {
		Name: "scheduler-place-on-drained", File: "manager/state/apply_task.go",
		Old:  "	case n.Spec.Availability != model.AvailabilityActive:\n		return fmt.Errorf(\"its availability is %s\", n.Spec.Availability)\n",
		Test: scripts,
		Why:  "Tasks are placed on nodes that are drained.",
	}, {
		Name: "scheduler-host-port-twice", File: "manager/state/apply_task.go",
		Old:  "if p.Mode == model.PublishHost && s.isHostPortTaken(n.ID, p, yieldsPorts) {",
		New:  "if false && yieldsPorts(t) {",
		Test: scripts,
		Why:  "Two tasks on a node have one port of the host.",
	}, {
		Name: "planner-trusts-its-lost-plan", File: "manager/agenda/agenda.go",
		Old:  "			a.drafted[t] = true\n",
		New:  "			_ = t\n",
		Test: Test{"manager/planner", "TestFollowerAgreesWithRun"},
		Why:  "After a proposal was lost, a service gets no tasks until it changes again.",
	}, {
		Name: "planner-deaf-to-acknowledgements", File: "manager/agenda/pass.go",
		Old:  "w.unheard != 0 && acknowledged() >= w.unheard",
		New:  "false",
		Test: scripts,
		Why:  "Each step of a rollout takes ten seconds, although all nodes have answered.",
	}, {
		Name: "state-stranger-inherits", File: "manager/state/reusedelay.go",
		Old:  "if !slotMayHaveHadAddrs && !x.s.hasPolicy(",
		New:  "if _ = slotMayHaveHadAddrs; !x.s.hasPolicy(",
		Test: scripts,
		Why:  "Another service gets at once the address of a task that has just crashed.",
	}, {
		Name: "dispatcher-forget-removal", File: "proto/wire/delta.go",
		Old:  "			removed = append(removed, k)\n",
		New:  "			_ = k\n",
		Test: Test{"proto/wire", "TestDelta"},
		Why:  "Agents keep what is gone.",
	}, {
		Name: "dispatcher-forget-a-down-nodes-tasks", File: "manager/dispatcher/statedelta.go",
		Old:  "	b.markTasksDirty(b.to.TasksByNode(id))\n",
		Test: Test{"manager/dispatcher", "TestFeedsAgreeWithAssignments"},
		Why:  "Nodes keep the way to a task with a policy on a node that is down.",
	}, {
		Name: "dispatcher-miss-a-forwarded-network", File: "manager/dispatcher/statedelta.go",
		Old:  "			b.changedNetworks[n] = true\n",
		New:  "			_ = n\n",
		Test: Test{"manager/dispatcher", "TestFeedsAgreeWithAssignments"},
		Why:  "A port is published, and nodes without its tasks do not learn the backends.",
	}, {
		Name: "dispatcher-blame-the-agent", File: "manager/dispatcher/session.go",
		Old:  "case m := <-ss.inbox.msgs: // this session was busy",
		New:  "case m := <-make(chan *pb.AgentMessage): // this session was busy",
		Test: Test{"manager/dispatcher", "TestBusySessionDoesNotCallItsAgentSilent"},
		Why:  "A manager that is short of processor time ends healthy sessions, which gives it still more to do.",
	}, {
		Name: "dispatcher-tell-secrets", File: "manager/dispatcher/assign.go",
		Old:  "	v.Spec.Task, v.Previous, v.Finished = model.TaskSpec{RunOf: v.Spec.Task.RunOf}, nil, nil\n",
		Test: Test{"manager/dispatcher", "TestAssignments"},
		Why:  "A node learns the environment of tasks that it does not run.",
	}}
}
