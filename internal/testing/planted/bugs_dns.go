package main

// dnsBugs are bugs in name resolution.
func dnsBugs() []Bug {
	return []Bug{{
		Name: "dns-internal-asks-outside", File: "overlay/dns/forward.go",
		Old:  "	if egress.Closed {",
		New:  "	if false {",
		Test: Test{"overlay/dns", "TestInternalSandboxes"},
		Why:  "A sandbox on internal networks only tells the world what it looks for.",
	}, {
		Name: "dns-ask-ourselves", File: "overlay/dns/upstreams.go",
		Old:  "return !u.IsValid() || u.Addr().Unmap() == Address",
		New:  "return !u.IsValid()",
		Test: Test{"overlay/dns", "Test"},
		Why:  "The resolver asks itself, until nothing is left.",
	}, {
		Name: "dns-upstreams-race", File: "overlay/dns/upstreams.go",
		Old:  "patience = patience * 2 / 3",
		New:  "patience = patience / 30",
		Test: Test{"overlay/dns", "TestSlowUpstreamKeepsItsTurn"},
		Why:  "A public server denies the names of the LAN, because the LAN's own is a little slow.",
	}, {
		Name: "dns-answer-an-answer", File: "overlay/dns/local.go",
		Old:  "if len(raw) < headerLen || raw[2]&0x80 != 0 {",
		New:  "if len(raw) < headerLen {",
		Test: Test{"overlay/dns", "Test"},
		Why:  "Two resolvers answer each other for ever.",
	}, {
		Name: "dns-no-rotation", File: "overlay/dns/local.go",
		Old:  "answer.Rotate && len(rrs) > 1 {",
		New:  "answer.Rotate && len(rrs) > 1<<16 {",
		Test: Test{"overlay/dns", "TestTasksComeInAnyOrder"},
		Why:  "All clients take the first task.",
	}, {
		Name: "dns-immortal-answers", File: "overlay/dns/cache.go",
		Old:  "			h.Ttl -= min(h.Ttl, age)\n",
		New:  "			_ = age\n",
		Test: Test{"overlay/dns", "TestCacheCountsTimeToLiveDown"},
		Why:  "Answers from the cache start their life anew.",
	}, {
		Name: "dns-one-answer-for-all-types", File: "overlay/dns/cache.go",
		Old:  "qtype: q.Question[0].Qtype, cd",
		New:  "cd",
		Test: Test{"overlay/dns", "TestCacheKeepsQuestionsApart"},
		Why:  "Who asks for AAAA is given the A of before.",
	}, {
		Name: "dns-empty-service-leaks", File: "overlay/dns/records/compute.go",
		Old:  "		add(rank+\"tasks.\"+name, true, tasks, names)\n",
		New:  "		if len(tasks) > 0 {\n			add(rank+\"tasks.\"+name, true, tasks, names)\n		}\n",
		Test: Test{"overlay/dns/records", "TestRecords"},
		Why:  "The name of a service without a task is looked for outside.",
	}, {
		Name: "dns-fallback-takes-a-name", File: "overlay/dns/records/compute.go",
		Old:  "addName(fallbackKey, name)",
		New:  "addName(\"\", name)",
		Test: Test{"overlay/dns/records", "TestAFallbackAliasYieldsToOtherNames"},
		Why:  "A container_name takes half of the traffic of the service with that name.",
	}, {
		Name: "dns-name-draining-tasks", File: "overlay/dns/records/compute.go",
		Old:  "att, gossip.Usable(set, view, members[attachment{id, att.Network}]))",
		New:  "att, members[attachment{id, att.Network}])",
		Test: Test{"overlay/dns/records", "TestRecords"},
		Why:  "Names lead to tasks that drain.",
	}, {
		Name: "dns-other-networks-names", File: "overlay/dns/records/compute.go",
		Old:  "		if n.HasNames() {",
		New:  "		if true {",
		Test: Test{"overlay/dns/records", "TestRecords"},
		Why:  "Names lead to the addresses of the mesh, which answer to nobody else.",
	}, {
		Name: "dns-names-on-the-default-bridge", File: "model/network.go",
		Old:  "return !n.Spec.Ingress && n.ID != PredefinedNetworkID(DriverBridge)",
		New:  "return !n.Spec.Ingress",
		Test: Test{"overlay/dns/records", "TestRecords"},
		Why:  "Strangers on the default bridge find each other by name.",
	}, {
		Name: "dns-overlay-last", File: "agent/desired/desired.go",
		Old:  "cmp.Compare(overlay(a.Network), overlay(b.Network)), -cmp",
		New:  "cmp.Compare(overlay(b.Network), overlay(a.Network)), -cmp",
		Test: Test{"agent/desired", "TestLookupOrder"},
		Why:  "A network of the host hides the cluster's names.",
	}}
}
