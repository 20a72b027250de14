package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// If the entry node loses the encrypted twin of the ingress network, the ports of a service with an encrypted network
// close. They do not fall back to the unencrypted network to which they lead.
func TestE2EEncryptedPortsCloseWithoutTheTwin(t *testing.T) {
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	long(t)
	testenv.NeedsPrograms(t, "nsenter")
	t.Parallel()
	c := newPolicyLab(t)
	c.do("network create -d overlay --attachable --ipv6 --subnet " + secretSubnet + " --subnet " + secretSubnet6 + " plain")
	c.do("network create -d overlay --encrypted secret")
	c.service("web", policyOnWorker+policyMeshPort+"--network plain --network secret")
	c.box("box", "--network", "plain") // so the entry node has that network
	outside, ports := policyClient{node: lab.Outside}, inBothFamilies("n1", 8080)
	wire := c.tap() // it reports any frame with an address of the network plain
	c.allowed(outside, ports...)

	c.succeeds(c.Stop("n1", true)) // so that nothing repairs it
	c.sh("n1", "nsenter --net=/run/swarmnet/netns/fabric ip link del br-0")
	c.denied(outside, ports...)
	c.succeeds(c.Start(t.Context(), "n1"))
	c.allowed(outside, ports...)
	c.agree("n1")
	c.sawOnlyWireGuard(wire)
}
