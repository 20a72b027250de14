package doctor

// linkLocalGuards reports rules for all link-local addresses, which also hit the fabric's.
func linkLocalGuards(f Facts) (out []Finding) {
	for _, fabric := range f.FabricAddrs {
		add := func(effect, rule, cure string) {
			found := effect + ": " + rule + " drops packets to link-local addresses, " +
				"including swarmnet's internal address " + fabric.String()
			out = append(out, Finding{"firewall", f.wrongOnceUsed(), found, cure + "; other link-local addresses stay blocked"})
		}
		for _, c := range f.Outgoing {
			if rule, cure := c.GuardOfOutput(fabric); rule != "" {
				add("this host cannot reach its own published ports", rule, cure)
			}
		}
		for _, c := range f.Forwarding {
			if rule, cure := c.GuardOfForwarding(f.outside(), f.HostLink, fabric); rule != "" {
				add("published ports are closed, and containers may get no replies", rule, cure)
			}
		}
	}
	return out
}
