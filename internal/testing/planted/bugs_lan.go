package main

// lanBugs are bugs in chosen addresses and in macvlan networks of the cluster.
func lanBugs() []Bug {
	return []Bug{{
		Name: "lan-assigns-a-chosen-address", File: "manager/state/address.go",
		Old:  "!s.isChosen(network, a) && ",
		New:  "",
		Test: Test{"manager/planner", "TestChosenAddressStaysWithItsService"},
		Why:  "Other services wait for an address that they can never get.",
	}, {
		Name: "lan-reserves-twice", File: "manager/state/chosenaddr.go",
		Old:  "\tcase reserved:",
		New:  "\tcase false:",
		Test: Test{"manager/planner", "TestChosenAddressesAtRandom"},
		Why:  "Two services own the same address.",
	}, {
		Name: "lan-parent-on-another-lan", File: "manager/state/lan.go",
		Old:  "case outsideSubnet &&",
		New:  "case false && outsideSubnet &&",
		Test: Test{"manager/planner", "TestOnlyNodesOnTheLANGetItsTasks"},
		Why:  "A task runs on a node in a cloud, where no client of its LAN reaches it.",
	}, {
		Name: "lan-implied-fence-stays", File: "model/lan.go",
		Old:  "if loss.Implied &&",
		New:  "if false &&",
		Test: Test{"model", "TestImpliedFencingFollowsTheSpec"},
		Why:  "A service that has got a volume starts empty after the loss of its node.",
	}, {
		Name: "lan-successor-before-the-fence", File: "manager/orchestrator/lost.go",
		Old:  "giveUp = s.hasFenceExpired(t, n.Status.Since)",
		New:  "giveUp = s.hasFenceExpired(t, n.Status.Since) || !t.Spec.HasData()",
		Test: newSeeds,
		Why:  "Two tasks answer for one address while a node has lost the managers.",
	}}
}
