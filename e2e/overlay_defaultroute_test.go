package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// onTwoNetworks starts a service and a container on n2, with the ports 8080 and 8081. Of their networks, the first by
// name has only IPv4.
func (c policyLab) onTwoNetworks() (service, container policyClient) {
	c.t.Helper()
	const networks = "--network a4 --network b6 "
	c.do("network create -d overlay --attachable a4")
	c.do("network create -d overlay --attachable --ipv6 b6")
	service = c.service("web", policyOnWorker+policyMeshPort+networks)[0]
	c.must("n2", strings.Fields("run -d --name box -p 8081:80 -p 8081:80/udp "+networks+"-- swarmnet whoami")...)
	return service, policyClient{"n2", "box"}
}

func TestE2EDefaultRouteTakesTheDualStackNetwork(t *testing.T) {
	t.Parallel()
	c := newPolicyLab(t)
	c.serveOutside(lab.Outside, 9090)
	service, container := c.onTwoNetworks()
	c.allowed(policyClient{node: lab.Outside}, slices.Concat(inBothFamilies("n1", 8080), inBothFamilies("n2", 8081))...)
	c.allowed(service, inBothFamilies(lab.Outside, 9090)...)
	c.allowed(container, inBothFamilies(lab.Outside, 9090)...)
}

// A running container gets the better route with its daemon, and a service's task keeps its own. No connection ends.
func TestE2EUpgradeKeepsConnectionsOfTheFormerDefaultRoute(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "nsenter")
	t.Parallel()
	c := upAs(t, releasedProgram(t, "SWARMNET_RELEASE"))
	c.serveOutside(lab.Outside, 9090)
	service, container := c.onTwoNetworks()
	outside, ports := policyClient{node: lab.Outside}, []string{at6(lab.Addr("n1"), 8080), at6(lab.Addr("n2"), 8081)}
	c.allowed(outside, ports...)
	inbound := c.holdConnections(outside, ports...)
	outbound := c.holdConnections(container, at6(lab.Addr(lab.Outside), 9090))
	for _, node := range []string{"n2", "n1"} {
		c.upgrade(node)
		c.allowed(outside, ports...)
		inbound()
	}
	c.allowed(outside, inBothFamilies("n2", 8081)...)
	c.allowed(service, at6(lab.Addr(lab.Outside), 9090))
	inbound()
	outbound()
}
