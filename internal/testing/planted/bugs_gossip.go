package main

// gossipBugs are bugs in the gossip tables.
func gossipBugs() []Bug {
	const dir, tables = "overlay/gossip", "overlay/gossip/tables"
	return []Bug{{
		Name: "gossip-forget-withdrawal", File: dir + "/local.go",
		Old:  "			if ch.Deleted {\n				delete(rows, ch.Key)\n			} else {\n				rows[ch.Key] = ch.Value\n			}\n",
		New:  "			if !ch.Deleted {\n				rows[ch.Key] = ch.Value\n			}\n",
		Test: Test{dir, "TestEveryNodeEndsWithTheOwnersTruth|TestReceivedStatesAreTrueStates"},
		Why:  "A row that its owner withdrew stays for good.",
	}, {
		Name: "gossip-whole-state-adds", File: dir + "/table.go",
		Old:  "		c.batches, c.changes, c.bytes = nil, 0, 0\n",
		New:  "		c.changes, c.bytes = 0, 0\n",
		Test: Test{dir, "TestWholeStateDeletesWhatIsAbsent|TestReceivedStatesAreTrueStates"},
		Why:  "What a whole state leaves out is not deleted.",
	}, {
		Name: "gossip-accept-forgery", File: dir + "/table.go",
		Old:  "	if !t.opt.Verify(key, signedMessage(t.opt.Cluster, s.Payload), s.Signature) {",
		New:  "	if len(key) == 0 {",
		Test: Test{dir, "TestForgeriesAreRefused"},
		Why:  "A member writes rows in another's name.",
	}, {
		Name: "gossip-signature-of-any-cluster", File: dir + "/signed.go",
		Old:  "	m = append(append(append(m, signingPrefix...), cluster...), 0)\n",
		New:  "	m = append(append(m, signingPrefix...), 0)\n",
		Test: Test{dir, "TestForgeriesAreRefused"},
		Why:  "A batch of another cluster, with the same key, counts here.",
	}, {
		Name: "gossip-row-of-another-owner", File: dir + "/view.go",
		Old:  "	if !ok || row.Owner == owner {\n		return row, ok\n	}\n",
		New:  "	if true {\n		return row, ok\n	}\n",
		Test: Test{dir, "TestRowOfTwoOwners|TestUsable"},
		Why:  "A node says of another's endpoint that it is ready.",
	}, {
		Name: "gossip-skip-gap", File: dir + "/table.go",
		Old:  "	case b.From > 0 && (b.Version != have.Version || b.From != have.Seq):",
		New:  "	case b.From > 0 && b.Version != have.Version:",
		Test: Test{dir, "TestGapIsFilledBySince|TestReceivedStatesAreTrueStates"},
		Why:  "Changes are taken in though some before them are missing.",
	}, {
		Name: "gossip-digest-stands-still", File: dir + "/table.go",
		Old:  "	t.digest.replace(c.hash, c.head, s.Batch.head())\n",
		Test: Test{dir, "TestEveryNodeEndsWithTheOwnersTruth|TestHealIsQuick"},
		Why:  "Two tables that differ have one digest: repair finds nothing.",
	}, {
		Name: "gossip-keep-removed-owner", File: dir + "/table.go",
		Old:  "		delete(t.chains, id)\n",
		New:  "		_ = id\n",
		Test: Test{dir, "TestRemovedOwnersAreForgotten"},
		Why:  "The rows of a node that was removed stay.",
	}, {
		Name: "gossip-no-second-life", File: dir + "/table.go",
		Old:  "		t.local.restartAbove(b.Version)\n",
		Test: Test{dir, "TestRestartedOwnerOutlivesItsEarlierLife"},
		Why:  "Others take the rows of a node that lost its memory for old ones.",
	}, {
		Name: "gossip-no-quota", File: dir + "/table.go",
		Old:  "	if changes > q.Rows || size > q.Bytes {",
		New:  "	if size > 1<<40 {",
		Test: Test{dir, "TestQuota"},
		Why:  "One node fills the memory of all.",
	}, {
		Name: "gossip-large-tables-of-a-worker", File: dir + "/tables.go",
		Old:  "	if t.managers[owner] {",
		New:  "	if true {",
		Test: Test{dir, "TestOnlyManagersMayPublishLargeTables"},
		Why:  "A worker fills the memory of small hosts.",
	}, {
		Name: "gossip-half-a-revision", File: dir + "/tables.go",
		Old:  "	if !isWhole {",
		New:  "	if false {",
		Test: Test{dir, "TestPagesBringWholeRevisions"},
		Why:  "A node reads the first pages of a revision under the header of the last one.",
	}, {
		Name: "gossip-pull-after-each-offer", File: dir + "/download.go",
		Old:  "	case isNew || answered:",
		New:  "	case isNew || answered || senderHasMore:",
		Test: Test{"overlay/gossip/member", "TestWorkerOnASlowLine"},
		Why:  "Each offer adds a copy of the rest of the tables.",
	}, {
		Name: "gossip-lost-pull-is-slow-page", File: dir + "/download.go",
		Old:  "mayBeNarrow = took > quickTicks\n",
		New:  "d.timeout = repeatTicks + 3*(took+d.timeout)\n",
		Test: Test{dir, "TestLostPullIsNoSlowPage"},
		Why:  "Two lost pulls keep a node from the tables for many seconds.",
	}, {
		Name: "gossip-refused-batches-block", File: dir + "/download.go",
		Old:  " || refused[h.Owner]:",
		New:  ":",
		Test: Test{dir, "TestRefusedBatchesDoNotBlockADownload"},
		Why:  "One owner with an outdated key keeps the tables from a node.",
	}, {
		Name: "gossip-later-network-empty", File: dir + "/table.go",
		Old:  "		c.networks.add(s.Batch.Changes[i].Key.Network)\n",
		New:  "		_ = i\n",
		Test: Test{dir, "TestTheFollowedViewIsThePlainOne"},
		Why:  "A node that learns a network misses the rows that came before.",
	}, {
		Name: "gossip-believe-the-returned", File: dir + "/member/absent.go",
		Old:  "	if m.alive(id) && m.doubtsMemberlist() {",
		New:  "	if false {",
		Test: Test{"overlay/gossip/member", "TestAPeerIsAliveAsLongAsItAnswers"},
		Why:  "Nodes that return from a partition make healthy nodes count as dead.",
	}, {
		Name: "gossip-one-witness", File: dir + "/member/delegate.go",
		Old:  "= 3, 2, 4",
		New:  "= 2, 2, 4",
		Test: Test{"overlay/gossip/member", "TestShortSilenceIsNoDeath"},
		Why:  "One member declares a node dead after a second.",
	}, {
		Name: "gossip-death-takes-all", File: dir + "/usable.go",
		Old:  "{sure, alive, unhealthy, doubtful,",
		New:  "{sure, alive, unhealthy,",
		Test: Test{dir, "TestUsable"},
		Why:  "A partition takes a service away whose tasks are well.",
	}, {
		Name: "gossip-serve-from-the-dead", File: dir + "/usable.go",
		Old:  "		if !inDoubt(set, view, ep.Node) || keepsClients(set, view, ep) {\n",
		New:  "		if true {\n",
		Test: Test{dir, "TestUsable"},
		Why:  "Connections are led to a node that is dead.",
	}, {
		Name: "tables-of-a-worker", File: tables + "/reader.go",
		Old:  "		if n.RaftID == 0 {\n",
		New:  "		if n.ID == \"\" {\n",
		Test: Test{tables, "TestOnlyNewerTablesOfAManagerAreFollowed"},
		Why:  "A worker draws the traffic of a node without a session.",
	}, {
		Name: "tables-share-an-address", File: tables + "/advance.go",
		Old:  "		taken.take(ep.Network, ep.Addrs...)\n",
		Test: Test{tables, "TestOwnEndpointKeepsItsAddressFromServicesAndNodes"},
		Why:  "A port leads to another service, whose given-up task still has a reused address.",
	}, {
		Name: "tables-drop-a-policy", File: tables + "/advance.go",
		Old:  "			v.VIPs, v.Ports, v.Removing = nil, nil, true\n",
		New:  "			v.VIPs, v.Ports, v.Removing, v.Spec.AllowFrom = nil, nil, true, nil\n",
		Test: Test{tables, "TestRemovedServiceKeepsOnlyItsPolicy"},
		Why:  "The task of a removed service accepts all clients while its node has no session.",
	}, {
		Name: "tables-drop-a-hidden-task", File: tables + "/givenup.go",
		Old:  "		if mayBeHidden && mayAdmitTooMuch(ep, clients[ep.Network], last, tables) {\n",
		New:  "		if mayBeHidden && len(clients) >= 0 {\n",
		Test: newSeeds,
		Why:  "Workers that have lost only their sessions no longer reach a service with a policy.",
	}, {
		Name: "tables-keep-an-old-policy", File: tables + "/givenup.go",
		Old:  "	if specRevision(v) > applied {\n",
		New:  "	if false {\n",
		Test: newSeeds,
		Why:  "A client that was forbidden still reaches a task whose node has not applied that.",
	}, {
		Name: "tables-prefer-successors", File: tables + "/preferred.go",
		Old:  "		byPorts := eligible && mayNeedOldTask[ep.Service]\n",
		New:  "		byPorts := false && mayNeedOldTask[ep.Service]\n",
		Test: newSeeds,
		Why:  "A published port leads to a successor that cannot reach the hidden task behind it.",
	}, {
		Name: "tables-forget-given-up-clients", File: tables + "/preferred.go",
		Old:  "			hasGivenUpClient[ep.Network] = true\n",
		Test: newSeeds,
		Why:  "A given-up task calls successors, which cannot reply to it.",
	}}
}
