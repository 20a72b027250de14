package main

// dataPathBugs are bugs in the computed state of overlay networks and published ports.
func dataPathBugs() []Bug {
	overlay, ingress := "overlay", "ingress"
	return []Bug{{
		Name: "mesh-removed-service-keeps-port", File: "ingress/mesh.go",
		Old:  "		if s.Removing {\n			continue\n		}\n		b.publish",
		New:  "		b.publish",
		Test: Test{"ingress", "TestScripts"},
		Why:  "A port that was given up leads nowhere until the tasks of the service that had it have ended.",
	}, {
		Name: "overlay-remove-before-add", File: "overlay/diff.go",
		Old:  "	return append(add, remove...)",
		New:  "	return append(remove, add...)",
		Test: Test{overlay, "TestDiff"},
		Why:  "The data path is cut for as long as a change takes.",
	}, {
		Name: "overlay-never-remove", File: "overlay/diff.go",
		Old:  "left && !goesWith(o, old) {",
		New:  "left && !goesWith(o, old) && o.Kind != KindFDB {",
		Test: Test{overlay, "TestDiff"},
		Why:  "A MAC that moved away still leads to its old node.",
	}, {
		Name: "overlay-change-is-nothing", File: "overlay/diff.go",
		Old:  "		if old[o.key()] != o {",
		New:  "		if _, there := old[o.key()]; !there {",
		Test: Test{overlay, "TestDiff"},
		Why:  "An object with a wrong value is left as it is.",
	}, {
		Name: "overlay-bridge-after-its-addresses", File: "overlay/diff.go",
		Old:  "	slices.SortStableFunc(add, func(a, b Op) int { return cmp.Compare(a.Kind, b.Kind) })",
		New:  "	slices.SortStableFunc(add, func(a, b Op) int { return cmp.Compare(b.Kind, a.Kind) })",
		Test: Test{overlay, "TestDiff"},
		Why:  "Objects are made before the devices that they are on.",
	}, {
		Name: "overlay-own-mtu-only", File: "overlay/compute.go",
		Old:  "		if m := n.Description.UnderlayMTU; m > 0 && (mtu <= 0 || m < mtu) {",
		New:  "		if m := n.Description.UnderlayMTU; m > 0 && mtu <= 0 {",
		Test: Test{overlay, "TestMTU"},
		Why:  "Packets are larger than another node's device takes.",
	}, {
		Name: "overlay-deaf-to-probes", File: "overlay/compute.go",
		Old:  "	if path > 0 && (mtu <= 0 || path < mtu) {",
		New:  "	if path > 0 && mtu <= 0 {",
		Test: Test{overlay, "TestMTU"},
		Why:  "Packets are larger than what gets through.",
	}, {
		Name: "path-believes-silence", File: "overlay/pathmtu/pathmtu.go",
		Old:  "	if err == nil && got == 0 {",
		New:  "	if got < 0 {",
		Test: Test{"overlay/pathmtu", "TestSearchOfASilentWay"},
		Why:  "The networks shrink because a node is down.",
	}, {
		Name: "path-never-better", File: "overlay/pathmtu/pathmtu.go",
		Old:  "		first = []int{Least, last, most}",
		New:  "		first = []int{Least, last}",
		Test: Test{"overlay/pathmtu", "TestSearchFindsWhatArrives"},
		Why:  "A way that is mended is not used for minutes.",
	}, {
		Name: "path-believed-at-once", File: "agent/pathloop/mtu.go",
		Old:  "			if errs[i] != nil {\n				sizes[i] = 0\n			}\n",
		New:  "",
		Test: Test{"agent/pathloop", "TestPathsAreBelievedTwice"},
		Why:  "A node that falls silent amid a search shrinks the networks.",
	}, {
		Name: "outbound-one-relay", File: "overlay/outbound/peer.go",
		Old:  "relays[(i+1)%len(relays)]",
		New:  "relays[i]",
		Test: Test{"overlay/outbound", "TestTheBestWorkingPathIsChosen"},
		Why:  "A home that has lost one relay stays cut off from the others.",
	}, {
		Name: "outbound-port-is-drift", File: "overlay/kernel/wireguard/diff.go",
		Old:  "case keysAndRemovals.ListenPort != nil ||",
		New:  "case endpoint.Port() != t.Port ||",
		Test: Test{"overlay/kernel/wireguard", "TestOnlyDifferencesAreApplied"},
		Why:  "An endpoint that a router has translated is reset in each pass.",
	}, {
		Name: "overlay-other-family", File: "overlay/compute.go",
		Old:  "	return b.IsValid() && a.Unmap().Is4() == b.Unmap().Is4()",
		New:  "	return a.IsValid() && b.IsValid()",
		Test: Test{overlay, "TestOtherFamilysNodesAreLeftOut"},
		Why:  "The kernel is asked for a VTEP of the other family and refuses all.",
	}, {
		Name: "overlay-map-order", File: "overlay/compute.go",
		Old:  "	slices.SortFunc(out.Remotes, func(a, b Remote) int { return bytes.Compare(a.MAC[:], b.MAC[:]) })\n",
		Test: Test{overlay, "TestSameInputsSameDesired"},
		Why:  "What is desired differs each time it is computed.",
	}, {
		Name: "overlay-move-untold", File: "overlay/diff.go",
		Old:  "		case op.Kind == KindProxy && !newNetworks[op.VNI] ",
		New:  "		case op.Kind == KindProxy && newNetworks[op.VNI] ",
		Test: Test{overlay, "TestMoved"},
		Why:  "Sandboxes go on sending to where an address was, until their kernel gives up.",
	}, {
		Name: "overlay-ipv6-below-its-mtu", File: "overlay/compute.go",
		Old:  "		mtu = max(mtu, minIPv6MTU)\n",
		Test: Test{overlay, "TestMTUOfIPv6"},
		Why:  "On a narrow path the kernel refuses the IPv6 addresses of bridges, and with them the whole change.",
	}, {
		Name: "ingress-family-that-is-not-carried", File: "ingress/mesh.go",
		Old:  "			if carried(a.Addr()) {",
		New:  "			if true {",
		Test: Test{ingress, "TestMeshFamilies"},
		Why:  "A port answers over IPv6 where a task happens to be, and leads nowhere elsewhere.",
	}, {
		Name: "ipam-family-order", File: "ipam/pool.go",
		Old:  "		return append(of(false), of(true)...)",
		New:  "		return append(of(true), of(false)...)",
		Test: Test{"ipam", "TestWishes"},
		Why:  "A network gets a free subnet of the wrong family.",
	}, {
		Name: "ingress-drop-tie-break", File: "ingress/mesh.go",
		Old:  "		case first < 0 || first == 0 && have.Mode < p.Mode:",
		New:  "		case first == 0 && have.Mode < p.Mode:",
		Test: Test{ingress, "TestClashHasOneWinner"},
		Why:  "While two services have a port, each node leads to another of them.",
	}, {
		Name: "ingress-give-up-empty-port", File: "ingress/mesh.go",
		Old:  "byKey) {\n		usable",
		New:  "byKey) {\n		if len(p.Backends) == 0 {\n			continue\n		}\n		usable",
		Test: Test{ingress, "Test"},
		Why:  "A published port without a task is anybody's on the host.",
	}, {
		Name: "ingress-anothers-host-port", File: "ingress/hostports.go",
		Old:  "return ep.Task != t.ID || ep.Node != b.set.Self }",
		New:  "return t.ID == \"\" || ep.Node != b.set.Self }",
		Test: Test{ingress, "TestHostPortIsItsTasks"},
		Why:  "A port of the host leads to another task of the service.",
	}, {
		Name: "ingress-unready-backends", File: "ingress/mesh.go",
		Old:  "usable := gossip.Usable(b.set, b.view, b.current[by])",
		New:  "usable := b.current[by]",
		Test: Test{ingress, "Test"},
		Why:  "Connections are led to tasks that drain or have not started.",
	}, {
		Name: "ingress-unreached-backends", File: "overlay/gossip/usable.go",
		Old:  "		if !view.Reaches(set, ep) {",
		New:  "		if false {",
		Test: Test{"overlay/gossip", "TestUsable"},
		Why:  "Connections hang on a node that the data path does not reach.",
	}, {
		Name: "ingress-alarm-unheard", File: "agent/pathloop/rounds.go",
		Old:  "	add(inTurn(alarmed, &r.lastAlarmed, troubled))\n",
		New:  "	_ = alarmed\n",
		Test: Test{"agent/pathloop", "TestAllNodesAvoidADeadDataPathInTime"},
		Why:  "Most nodes of a large cluster use a node without a data path for minutes.",
	}, {
		Name: "ingress-lost-size-forgotten", File: "agent/pathloop/rounds.go",
		Old:  "smallestCheck, w.lost[p.Node], ",
		New:  "smallestCheck, ",
		Test: Test{"agent/pathloop", "TestLostSizesAreFoundAndRepeated"},
		Why:  "A path that loses some sizes is used again in the next round.",
	}, {
		Name: "ingress-cut-draining", File: "ingress/backend.go",
		Old:  "			draining = append(draining, b)\n",
		New:  "			gone = append(gone, b)\n",
		Test: Test{ingress, "Test"},
		Why:  "A task that drains loses the connections that it has.",
	}, {
		Name: "ingress-any-networks-vips", File: "ingress/vips.go",
		Old:  "		if _, mine := set.Tasks[ep.Task]; mine && ep.Node == set.Self && len(",
		New:  "		if ep.Node != \"\" && len(",
		Test: Test{ingress, "Test"},
		Why:  "The balancing of other nodes' tasks is computed here.",
	}, {
		Name: "splice-released", File: "ingress/splice.go",
		Old:  " && keeps(was.Ports, is.Ports)",
		Test: Test{"overlay/changes", "TestParts"},
		Why:  "Who waited for a port that another service had does not get it when that is gone.",
	}, {
		Name: "dns-shared-name", File: "overlay/dns/records/book.go",
		Old:  "	if e.shared {\n		return nil, false\n",
		New:  "	if e.shared {\n		return is, true\n",
		Test: Test{"overlay/changes", "TestParts"},
		Why:  "An alias that two services share is forgotten with one of them.",
	}, {
		Name: "overlay-step-node", File: "overlay/step.go",
		Old:  "return slices.ContainsFunc(n.Remotes, isNode)",
		New:  "return false",
		Test: Test{"overlay", "TestStepIsTheWholeDifference"},
		Why:  "A node that comes or goes is not let through the fabric's table until the next full look.",
	}, {
		Name: "ingress-lost-is-not", File: "ingress/backend.go",
		Old:  "ep.Node != set.Self && dead ||",
		New:  "false && dead ||",
		Test: Test{ingress, "Test"},
		Why:  "UDP flows stay with a node that is dead.",
	}, {
		Name: "fabric-is-a-second-hop", File: "ingress/kernel/onehop.go",
		Old:  "ttl.Set(n+1)",
		New:  "ttl.Set(n)",
		Test: Test{"ingress/kernel", "TestKernelOutboundTrafficLosesOneHop"},
		Why:  "Containers on EC2 get no instance credentials.",
	}, {
		Name: "conntrack-limit-of-none", File: "overlay/kernel/limits.go",
		Old:  `limit == "0" {`,
		New:  `limit == "" {`,
		Test: Test{"overlay/kernel", "TestConntrackLimitsAreOnlyRaised"},
		Why:  "A host without a limit gets one.",
	}, {
		Name: "flow-named-by-its-question", File: "internal/linux/nl/conntrack.go",
		Old:  "		case ctaTupleReply:\n			out",
		New:  "		case ctaTupleOrig:\n			out",
		Test: Test{"internal/linux/nl", "TestFlowName"},
		Why:  "With the flows of a task that is gone go the connections of clients that came again from the same ports.",
	}}
}
