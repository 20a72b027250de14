package main

// outcomeBugs are bugs in the outcomes of connections and lookups.
func outcomeBugs() []Bug {
	return []Bug{{
		Name: "outcome-pending-is-unanswered", File: "doctor/flows/outcomes.go",
		Old:  "\tt.Waiting -= replies\n",
		New:  "",
		Test: Test{"doctor/flows", "TestUnansweredConnectionsAreCountedExactly"},
		Why:  "A handshake during a reading counts as failed.",
	}, {
		Name: "outcome-probes-count", File: "doctor/flows/outcomes.go",
		Old:  "			more.resets, silences = count{}, count{}\n",
		New:  "",
		Test: Test{"doctor/flows", "TestADestinationFailsUntilItAnswersOrIsLeftAlone"},
		Why:  "The traces of doctor keep its finding alive.",
	}, {
		Name: "outcome-fallback-fails", File: "doctor/flows/failing.go",
		Old:  "fallsBack := to.Addr().Is6()",
		New:  "fallsBack := false",
		Test: Test{"doctor/flows", "TestAFallbackToIPv4IsNoFailure"},
		Why:  "A client that tries IPv6 first gets a finding.",
	}, {
		Name: "outcome-ended-task-fails", File: "doctor/flows/failing.go",
		Old:  "if !f.Gone ||",
		New:  "if f.Gone ||",
		Test: Test{"doctor/flows", "TestTheAddressOfAnEndedTaskFailsOnlyIfClientsKeepIt"},
		Why:  "Retries during a rolling update give a finding.",
	}, {
		Name: "outcome-targets-stay", File: "doctor/flows/history.go",
		Old:  "\th.expireTargets(now)\n",
		New:  "",
		Test: Test{"doctor/flows", "TestScansTakeBoundedMemory"},
		Why:  "A port scan fills the memory of the daemon.",
	}, {
		Name: "outcome-password-shown", File: "doctor/flows/lookups.go",
		Old:  "\"***\" + name[at:]",
		New:  "name[0:]",
		Test: Test{"doctor/flows", "TestAnUnresolvedURLShowsNoPassword"},
		Why:  "The read-only role sees a password.",
	}, {
		Name: "outcome-search-counts", File: "overlay/dns/looked.go",
		Old:  "known || c.lastUnresolved.Load() == short",
		New:  "known",
		Test: Test{"overlay/dns", "TestALookupWithSearchDomainsFailsOnce"},
		Why:  "Each search domain gives a finding.",
	}, {
		Name: "outcome-map-accepts-resets", File: "client/dashboard/flows.go",
		Old:  "f.GetConnections()-failed",
		New:  "f.GetConnections()-0*failed",
		Test: Test{"client/dashboard", "TestTheMapShowsFailedConnectionsApart"},
		Why:  "The map counts refused connections as accepted.",
	}}
}
