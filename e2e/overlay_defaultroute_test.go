package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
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
