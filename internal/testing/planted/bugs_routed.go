package main

// routedBugs are bugs of floating IPs in clouds.
func routedBugs() []Bug {
	return []Bug{{
		Name: "routed-stale-claim-wins", File: "manager/state/grant.go",
		Old:  "return r.Claim.Grant == g.Number",
		New:  "return true",
		Test: Test{"manager/dispatcher", "TestRoutedRandomFaultsOfOthersMoveNothing"},
		Why:  "A former holder takes the address back with the claim from before its absence.",
	}, {
		Name: "routed-released-before-the-hook", File: "ingress/floating/routed.go",
		Old:  "g.Done && !granted; !replaced",
		New:  "!granted; !replaced",
		Test: Test{"manager/dispatcher", "TestRoutedRandomFaultsEndWithOneHolder"},
		Why:  "A move to a node with a broken hook interrupts the service.",
	}, {
		Name: "routed-hook-is-not-repeated", File: "ingress/floating/routed.go",
		Old:  "r.call == 0 && in.Manager",
		New:  "r.call == 0 && !r.done && in.Manager",
		Test: Test{"manager/dispatcher", "TestRoutedRandomFaultsEndWithOneHolder"},
		Why:  "A late call of a former holder misroutes the address for good.",
	}, {
		Name: "routed-restore-keeps-the-grant", File: "manager/state/recover.go",
		Old:  "\tx.revokeGrants()\n",
		New:  "",
		Test: Test{"manager/dispatcher", "TestRoutedAfterARestore"},
		Why:  "After a restore, the holder releases the address to a node that is gone.",
	}, {
		Name: "routed-hook-runs-unconfirmed", File: "agent/floatloop/hook.go",
		Old:  "!h.cfg.HasGrant(ctx, a.ID, confirmTimeout)",
		New:  "false",
		Test: Test{"agent/floatloop", "TestHookNeedsAConfirmedGrant"},
		Why:  "A node with outdated assignments steals the address.",
	}}
}
