package main

// kernelBugs are bugs in requests to the kernel. Only tests with a real kernel find them.
func kernelBugs() []Bug {
	return []Bug{{
		Name: "address-is-own-some-time", File: "internal/linux/nl/addr.go",
		Old:  "		c.awaitOwn(p.Addr())",
		New:  "		_ = c.awaitOwn",
		Test: Test{"internal/linux/nl", "TestKernelAddressIsOwnAtOnce"},
		Why:  "A sandbox's first IPv6 connection to itself ends after three seconds.",
	}, {
		Name: "fabric-steps-past-its-tables", File: "overlay/kernel/pass.go",
		Old:  "err := f.ensureTables(ctx, c, d); err != nil {",
		New:  "err != nil {",
		Test: Test{"overlay/kernel", "TestKernelStepsLeaveNothingForALook"},
		Why:  "A new network takes VXLAN packets from any host until the next regular pass.",
	}, {
		Name: "fabric-ignores-named-networks", File: "overlay/kernel/pass.go",
		Old:  "hasEvents && !f.areNetworksIntact(ctx, d, namedNetworks)",
		New:  "hasEvents && !f.areNetworksIntact(ctx, d, nil)",
		Test: Test{"overlay/kernel", "TestKernelAnEventChecksItsNetwork"},
		Why:  "An entry that somebody deleted is missing for half a minute.",
	}, {
		Name: "fabric-lets-through-what-is-under-way", File: "overlay/kernel/nft.go",
		Old:  "		rule(nft.IIFIsNot(uplink), nft.OIFIsNot(uplink), nft.GotoChain(between.Name)),",
		New:  "		rule(nft.CTNotNew(), nft.Accept()),\n		rule(nft.IIFIsNot(uplink), nft.OIFIsNot(uplink), nft.GotoChain(between.Name)),",
		Test: Test{"overlay/kernel", "TestKernelIsolationOfConnectionsUnderWay"},
		Why:  "What connected two networks while the rules were gone goes on for ever.",
	}, {
		Name: "late-fin-leaks", File: "overlay/kernel/translated.go",
		Old:  "append(c.Rules, rule(nft.Drop()))",
		New:  "append(c.Rules, rule(nft.Accept()))",
		Test: Test{"ingress/kernel", "TestKernelLateFINLeaksNoPrivateAddress"},
		Why:  "A late FIN leaves the host with a private address, and the provider blocks the server.",
	}, {
		Name: "removed-node-delivers", File: "overlay/kernel/nft.go",
		Old:  "	addVXLANGuard(&t, d)",
		New:  "	_ = addVXLANGuard",
		Test: Test{"overlay/kernel", "TestKernelOnlyMembersDeliver"},
		Why:  "The sandboxes of a removed node go on sending into its networks.",
	}, {
		Name: "answers-go-by-address", File: "ingress/kernel/fabrictable.go",
		Old:  "nft.SetCTMark(uplinkBit)",
		New:  "nft.SetCTMark(0)",
		Test: Test{"ingress/kernel", "TestKernelConformanceClientInTheSubnetOfAnOverlay"},
		Why:  "No client of a LAN that has an overlay network's subnet gets an answer from a published port.",
	}, {
		Name: "answers-to-the-fabric-itself", File: "ingress/kernel/routes.go",
		Old:  "ensureLocalRule(c, m.AnswersByMark())",
		New:  "ensureLocalRule(c, false)",
		Test: Test{"ingress/kernel", "TestKernelConformanceClientInTheSubnetOfAnOverlay"},
		Why:  "A client that has an address of a fabric gets no answer.",
	}, {
		Name: "task-answers-on-its-own-network", File: "ingress/kernel/overlap.go",
		Old:  "nft.BothIn(sub.Prefix), nft.Masquerade()",
		New:  "nft.BothIn(sub.Prefix), nft.Accept()",
		Test: Test{"ingress/kernel", "TestKernelConformanceClientInTheSubnetOfAnOverlay"},
		Why:  "A task looks for the client on its own network, which has the same subnet.",
	}, {
		Name: "own-networks-are-no-lan", File: "ingress/mesh.go",
		Old:  "n.VNI == 0 || driver.Of(n).Direct {\n			continue",
		New:  "n.VNI == 0 || n.VNI.Local() {\n			continue",
		Test: Test{"ingress/kernel", "TestKernelClientInTheSubnetOfABridgeNetwork"},
		Why:  "A client of a LAN that has a bridge network's subnet gets no answer from tasks of that network.",
	}, {
		Name: "silent-drop-of-the-admins", File: "ingress/firewall/kernel/keeper.go",
		Old:  "lost := c.Lost(k.cfg.Link, underlay); lost != \"\"",
		New:  "lost := c.Lost(k.cfg.Link, underlay); false",
		Test: Test{"ingress/firewall/kernel", "TestKernelAdminsTable"},
		Why:  "Nobody says that a table of the admin's own drops what comes to published ports.",
	}, {
		Name: "sets-let-all-in", File: "ingress/firewall/kernel/read.go",
		Old:  "in != protocol && in != destPort && in != ctState",
		New:  "in != unknown",
		Test: Test{"ingress/firewall/kernel", "TestKernelRulesWithSets"},
		Why:  "Beside firewalld, doctor takes the nodes' ports for open.",
	}, {
		Name: "path-masquerade-hides-clients", File: "ingress/kernel/sourcenat.go",
		Old:  "nft.KeepSaddr(v6)",
		New:  "nft.Accept()",
		Test: Test{"ingress/kernel", "TestKernelConformanceHostThatMasquerades"},
		Why:  "On a host that masquerades everything, no client reaches a published port.",
	}, {
		Name: "path-client-passes-for-loopback", File: "overlay/kernel/translated.go",
		Old:  "nft.SaddrIn(hostEnd), nft.GotoChain(loopback.Name)",
		New:  "nft.SaddrIn(hostEnd), nft.Accept()",
		Test: Test{"ingress/kernel", "TestKernelNoClientPassesForLoopback"},
		Why:  "A policy for 127.0.0.1 admits everybody.",
	}, {
		Name: "egress-open-connections-stay", File: "overlay/policy/kernel/egress.go",
		Old:  "rule(nft.CTReply(), nft.Accept())",
		New:  "rule(nft.CTNotNew(), nft.Accept())",
		Test: Test{"overlay/policy/kernel", "TestKernelShrinkingListEndsConnections"},
		Why:  "A task stays connected to a destination that its policy no longer has.",
	}, {
		Name: "egress-ends-before-the-interface", File: "overlay/policy/kernel/guard.go",
		Old:  "append(r.Ports, old)",
		New:  "slices.Clip(r.Ports)",
		Test: Test{"overlay/policy/kernel", "TestKernelRestrictionLastsAsLongAsTheInterface"},
		Why:  "A task that leaves a network can connect anywhere until its interface is deleted.",
	}, {
		Name: "path-forwarded-misses-vip", File: "ingress/kernel/nftables.go",
		Old:  "= slices.Clone(translate), ",
		New:  "= nil, ",
		Test: Test{"ingress/kernel", "TestKernelConformanceForwardedPacketsReachVIPs"},
		Why:  "The clients of a VPN container reach no service by its name.",
	}, {
		Name: "path-source-port-stays-with-old-task", File: "ingress/kernel/mesh.go",
		Old:  " || outgoing.isStaleInFabric(f)",
		New:  "",
		Test: Test{"ingress/kernel", "TestKernelConformanceSourcePortIsGivenUp"},
		Why:  "A peer's requests to a published port go to a task that is gone.",
	}, {
		Name: "path-vxlan-from-every-port", File: "overlay/kernel/sysctl.go",
		Old:  "		vxlanSourcePorts,\n",
		New:  "",
		Test: Test{"ingress/kernel", "TestKernelVXLANTakesFewConntrackEntries"},
		Why:  "Each connection takes two conntrack entries on both hosts.",
	}, {
		Name: "refused-table-ends-all", File: "ingress/kernel/mesh.go",
		Old:  "	changes, tableErr, err := k.ensureFabric(ctx, want)\n	if err != nil {",
		New:  "	changes, tableErr, err := k.ensureFabric(ctx, want)\n	if tableErr != nil || err != nil {",
		Test: Test{"ingress/kernel", "TestKernelRefusedTableTakesNoPortWithIt"},
		Why:  "One rule that the kernel refuses takes all published ports with it.",
	}}
}
