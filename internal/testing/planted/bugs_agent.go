package main

// agentBugs are bugs in the decisions of the agent.
func agentBugs() []Bug {
	return []Bug{{
		Name: "agent-follows-former-managers", File: "agent/session/fold.go",
		Old:  "set.Cluster.ID == than.Cluster.ID && set.Cluster.Epoch < than.Cluster.Epoch",
		New:  "set.Cluster.ID != than.Cluster.ID && set.Cluster.Epoch < than.Cluster.Epoch",
		Test: Test{"agent/session", "TestFormerManager"},
		Why:  "Managers that were lost and come back take the workers of the recovered cluster.",
	}, {
		Name: "daemon-works-on-one-processor", File: "internal/linux/procs/procs.go",
		Old:  "		case working && quiet >= calm:\n			p.widen()\n",
		New:  "		case working && quiet >= calm:\n",
		Test: Test{"internal/linux/procs", "TestWatch"},
		Why:  "A daemon that has idled once keeps to one processor whatever it is given to do.",
	}, {
		Name: "agent-drift-is-not-told", File: "agent/drift.go",
		Old:  "	report(first)\n	afterFunc(",
		New:  "	afterFunc(",
		Test: Test{"agent", "TestDriftIsToldAndGathered"},
		Why:  "Drift is put right and nobody hears of it.",
	}, {
		Name: "agent-drift-forgotten", File: "agent/drift.go",
		Old:  "		pending.addLines(lines)\n		d.mu.Unlock()\n		return\n",
		New:  "		pending.addLines(nil)\n		d.mu.Unlock()\n		return\n",
		Test: Test{"agent", "TestDriftIsToldAndGathered"},
		Why:  "Of what flaps only the first time is told.",
	}, {
		Name: "floating-silent-holder-stays", File: "ingress/floating/holder.go",
		Old:  "	e.emitEach(in, Frame{Kind: Dismiss, To: mac})\n",
		New:  "",
		Test: Test{"ingress/floating", "TestSchedules"},
		Why:  "A holder whose link returns before its daemon answers beside the new one.",
	}, {
		Name: "floating-move-returns-early", File: "client/ops/floating.go",
		Old:  "time.Since(taken) >= releaseTimeout",
		New:  "time.Since(taken) >= 0",
		Test: Test{"client/ops", "TestAwaitHolderWaitsForTheRelease"},
		Why:  "A request from the former holder's host hangs right after a move.",
	}, {
		Name: "floating-term-beats-witness", File: "ingress/floating/frame.go",
		Old:  "	case f.Witnessed != o.Witnessed:\n		return f.Witnessed\n",
		New:  "",
		Test: Test{"ingress/floating", "TestCandidateThatWasCutOffYields"},
		Why:  "Any node that was cut off for two seconds takes the address from its holder.",
	}, {
		Name: "local-kill-is-no-end", File: "agent/local/life.go",
		Old:  "	case !sb.Wanted, sb.Last, sb.Started.IsZero()",
		New:  "	case !sb.Wanted, sb.Started.IsZero()",
		Test: Test{"agent/local", "TestStateAfterTheProcessEnded"},
		Why:  "What somebody killed is started again by its restart policy.",
	}, {
		Name: "local-restart-removes", File: "agent/local/life.go",
		Old:  "	if sb.Again && !sb.Removing {\n",
		New:  "	if sb.Again && !sb.Spec.AutoRemove {\n",
		Test: Test{"agent/local", "TestStateAfterTheProcessEnded"},
		Why:  "A restart removes what was made with --rm.",
	}, {
		Name: "changes-forget-own-endpoint", File: "overlay/changes/part.go",
		Old:  "	s.addOwn(is.Set, own)\n",
		New:  "	s.addOwn(is.Set, own[:0])\n",
		Test: Test{"overlay/changes", "TestParts"},
		Why:  "The node's other tasks on a network do not hear of a change there.",
	}, {
		Name: "changes-trust-a-doubtful-endpoint", File: "overlay/changes/part.go",
		Old:  "g.contested[p] && beyondDoubt(in, *ep) {",
		New:  "g.contested[p] && ready(in, *ep) {",
		Test: Test{"overlay/changes", "TestParts"},
		Why:  "Tasks on dead nodes keep getting connections although another task has become ready.",
	}, {
		Name: "changes-trust-an-unhealthy-endpoint", File: "overlay/changes/part.go",
		Old:  "lastChoice := row.State == gossip.EndpointUnhealthy",
		New:  "lastChoice := row.State > gossip.EndpointUnhealthy",
		Test: Test{"overlay/changes", "TestPartsLeaveOutLastChoices"},
		Why:  "Unhealthy tasks keep getting connections although another task is healthy.",
	}, {
		Name: "changes-skip-a-reading", File: "overlay/changes/log.go",
		Old:  "s.known && last.number+1 == s.number",
		New:  "s.known",
		Test: Test{"overlay/changes", "TestSince"},
		Why:  "Who missed a reading goes on from an older one as if nothing had changed in between.",
	}, {
		Name: "ingress-ports-look-alike", File: "ingress/splice.go",
		Old:  "ordered.EqualLists(p.Lost, q.Lost) && ",
		Test: Test{"ingress", "TestPortsAndVIPs"},
		Why:  "That a task is lost changes nothing in the node's tables.",
	}, {
		Name: "session-ignore-gap", File: "agent/session/fold.go",
		Old:  "	if !f.have || d.From != f.set.Revision {",
		New:  "	if !f.have {",
		Test: Test{"agent/session", "TestFold|TestSession"},
		Why:  "A delta is added to a set that it was not made for.",
	}, {
		Name: "agent-acknowledge-without-vips", File: "agent/ack.go",
		Old:  "	if !k.runners.Balanced() {\n		return\n	}\n",
		New:  "",
		Test: Test{"agent", "TestAcknowledges"},
		Why:  "A node says that it has taken a task out of its balancers while a sandbox's virtual addresses still lead to it.",
	}, {
		Name: "session-keep-removed", File: "proto/wire/delta.go",
		Old:  "		delete(out, k)\n",
		New:  "		_ = k\n",
		Test: Test{"proto/wire", "TestDelta"},
		Why:  "Tasks that are gone are kept.",
	}, {
		Name: "session-change-a-set-in-use", File: "proto/wire/delta.go",
		Old:  "	out := maps.Clone(from)\n",
		New:  "	out := from\n",
		Test: Test{"agent/session", "TestFold"},
		Why:  "A set changes under those who work from it.",
	}, {
		Name: "session-go-back", File: "agent/session/fold.go",
		Old:  " && set.Revision < than.Revision\n",
		New:  " && false\n",
		Test: Test{"agent/session", "TestSessionNeverGoesBack"},
		Why:  "A manager that lags behind takes an agent back to an old set.",
	}, {
		Name: "outbox-forget-unsent", File: "agent/session/outbox.go",
		Old:  "return r.batch != 0 && r.batch <= n })",
		New:  "return r.batch <= n })",
		Test: Test{"agent/session", "TestOutboxLosesNothing"},
		Why:  "A report that was never sent counts as committed.",
	}, {
		Name: "outbox-send-once", File: "agent/session/outbox.go",
		Old:  "		r.batch = 0\n",
		Test: Test{"agent/session", "TestOutboxLosesNothing|TestSessionRepeats"},
		Why:  "What a broken stream swallowed is not sent again.",
	}, {
		Name: "session-journal-foreign-delta", File: "agent/session/stream.go",
		Old:  "if !taken && m.GetDelta() != nil {",
		New:  "if !taken && false {",
		Test: Test{"agent/session", "TestNextDaemonStartsFromTheLastSet"},
		Why:  "The journal gets a delta without its base. After a crash, the daemon removes new backends.",
	}, {
		Name: "session-trust-damaged-file", File: "agent/session/store.go",
		Old:  "	if sha256.Sum256(body) != [sha256.Size]byte(b[:sha256.Size]) {",
		New:  "	if false {",
		Test: Test{"agent/session", "TestDamagedFileIsPassedOver"},
		Why:  "An agent runs what a damaged file says.",
	}, {
		Name: "reconcile-prune-before-known", File: "agent/reconcile/loop.go",
		Old:  "	return l.status.Wanted != 0 && (l.force",
		New:  "	return (l.status.Wanted == 0 || l.force",
		Test: Test{"agent/reconcile", "TestLoop"},
		Why:  "At its start an agent removes the live data path, before it knows what is desired.",
	}, {
		Name: "reconcile-forget-failure", File: "agent/reconcile/loop.go",
		Old:  "	if err == nil {\n		l.status.Applied, l.status.Failures = number, 0\n	} else {\n		l.status.Failures++\n	}\n",
		New:  "	l.status.Applied, l.status.Failures = number, 0\n",
		Test: Test{"agent/reconcile", "TestLoop"},
		Why:  "What could not be applied is not tried again.",
	}, {
		Name: "reconcile-no-drift-repair", File: "agent/reconcile/loop.go",
		Old:  "		case <-timer.C:\n			l.mu.Lock()\n			l.force = true\n			l.mu.Unlock()\n",
		New:  "		case <-timer.C:\n",
		Test: Test{"agent/reconcile", "TestLoop"},
		Why:  "What somebody deletes from the kernel does not come back.",
	}, {
		Name: "desired-half-a-sandbox", File: "agent/desired/desired.go",
		Old:  "ep.Network == n.Network }) {\n			return sb, false\n		}\n",
		New:  "ep.Network == n.Network }) {\n			continue\n		}\n",
		Test: Test{"agent/desired", "TestSandboxes"},
		Why:  "A task starts before all of its networks are there.",
	}, {
		Name: "task-ready-before-healthy", File: "agent/task/decide.go",
		Old:  "	ready := in.Workload.Phase == executor.Running && !in.NotListening && (!in.Checked || in.Health == Healthy || trusted)",
		New:  "	ready := in.Workload.Phase == executor.Running && !in.NotListening || trusted",
		Test: Test{"agent/task", "TestDecide"},
		Why:  "A task takes connections before its health check says that it can.",
	}, {
		Name: "task-stop-while-draining", File: "agent/task/decide.go",
		Old:  "	case in.Desired >= model.DesireShutdown, in.Told.Terminal(), in.Health == Unhealthy:",
		New:  "	case in.Desired >= model.DesireDraining, in.Told.Terminal(), in.Health == Unhealthy:",
		Test: Test{"agent/task", "TestDecide"},
		Why:  "A task is killed while balancers still lead to it.",
	}, {
		Name: "task-start-twice", File: "agent/task/decide.go",
		Old: "	case in.Told >= model.TaskRunning:\n		out := released(model.TaskFailed, \"gone\", " +
			"model.CauseNodeRestarted.Errorf(model.NodeRestarted))\n" +
			"		out.Row = over(in)\n		return out\n",
		Test: Test{"agent/task", "TestDecide"},
		Why:  "A workload that vanished is started a second time under one task.",
	}, {
		Name: "session-any-refusal-is-a-removal", File: "agent/session/session.go",
		Old:  "; ok && s.cfg.Removed != nil {",
		New:  "; (ok || err != nil) && s.cfg.Removed != nil {",
		Test: Test{"agent/session", "TestRemoved"},
		Why:  "A node ends its tasks when the managers have no quorum.",
	}, {
		Name: "session-for-a-clone", File: "manager/dispatcher/clone.go",
		Old:  "mayBeSameMachine(n.Description, desc) {",
		New:  "n.ID == node {",
		Test: Test{"manager", "TestCloneIsTold"},
		Why:  "A clone of a machine takes over its identity, and the machine itself carries on unseen.",
	}, {
		Name: "agent-prunes-a-new-namespace", File: "agent/plan.go",
		Old:  "a.pruneTasks(ctx, wg, present, want)",
		New:  "a.pruneTasks(ctx, wg, append(present, a.presentTasks()...), want)",
		Test: Test{"agent", "TestNamespaceAdoptedDuringAPassStays"},
		Why:  "A container of another engine loses its namespace while it joins a network.",
	}, {
		Name: "session-stops-unsaved", File: "agent/session/session.go",
		Old:  "		if s.cfg.Path == \"\" {\n			continue\n",
		New:  "		if s.cfg.Path == \"\" || ctx.Err() != nil {\n			continue\n",
		Test: Test{"agent/session", "TestSetThatArrivesAtTheStopIsSaved"},
		Why:  "A daemon that is restarted just after a change begins with the set before it.",
	}, {
		Name: "session-saves-by-the-disk", File: "agent/session/session.go",
		Old:  "		return took\n",
		New:  "		return took - took + time.Since(began)\n",
		Test: Test{"agent/session", "TestASlowDiskPutsOffNoSaving"},
		Why:  "A daemon that is killed just after a service has started begins with a set in which it has not, and refuses its port.",
	}}
}
