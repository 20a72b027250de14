package privateports

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// OfInternalNetworks warns if a service has only internal networks, but publishes ports. No port can lead to such a
// network, so its tasks also join ingress, or their node's bridge. Policies restore the isolation.
func OfInternalNetworks(s swarmnet.ServiceSpec, isInternal func(swarmnet.NetworkID) bool) []Warning {
	hasGateway := func(a swarmnet.NetworkAttachment) bool { return !isInternal(a.Network) }
	onlyInternal := len(s.Networks) > 0 && !slices.ContainsFunc(s.Networks, hasGateway)
	if !onlyInternal || len(s.Ports) == 0 || !s.Mode.OwnsTasks() {
		return nil
	}
	var effects, sources []string
	reachesOutside := !s.HasEgressPolicy()
	if reachesOutside {
		effects = append(effects, "it reaches the outside")
	}
	if admitsAnyone(s) && !hasPublicPort(s) { // a public port is meant for all clients
		effects = append(effects, "unrelated containers there reach it")
		sources = intendedClients(s)
	}
	if len(effects) == 0 {
		return nil
	}
	joined := swarmnet.DriverBridge
	if slices.ContainsFunc(s.Ports, func(p swarmnet.PortSpec) bool { return p.Mode == swarmnet.PublishIngress }) {
		joined = "ingress"
	}
	found := fmt.Sprintf("service %s has only internal networks, but joins the network %s for %s, so %s",
		s.Name, joined, Describe(s.Ports), strings.Join(effects, ", and "))
	return []Warning{policyWarning(s, found, sources, reachesOutside)}
}
