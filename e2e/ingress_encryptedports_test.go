package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// The ports of a service with an encrypted network travel encrypted, although they lead to another network.
func TestE2EAnyEncryptedNetworkEncryptsPorts(t *testing.T) {
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	t.Parallel()
	c := newPolicyLab(t)
	c.do("network create -d overlay --ipv6 --encrypted secret")
	c.do("network create -d overlay --ipv6 --encrypted --internal vault")
	c.service("both", policyOnWorker+"-p 8080:80 -p 8080:80/udp --network app --network secret")
	c.service("inner", policyOnWorker+"-p 8081:80 -p 8081:80/udp --network vault") // its ports lead to ingress
	near := c.service("near", "--constraint node.hostname==n1 -p 8082:80")[0]
	ports := slices.Concat(inBothFamilies("n1", 8080), inBothFamilies("n1", 8081))
	c.allowed(policyClient{node: lab.Outside}, ports...)
	c.allowed(near, ports...)

	// The wiretap lets the outside client say the word in the family of the underlay. A task covers both families.
	wire := c.tap()
	for _, port := range ports {
		url := fmt.Sprintf("http://%s/bytes/300000?%s", port, secretWord) // the tunnel has a lower MTU than the task
		fetch := "probe fetch --octets 300000 " + url
		if d := decode[probe.Download](t, c.do("exec "+near.task+" -- swarmnet "+fetch)); d.Err != "" {
			t.Errorf("%s, from a task: %+v", url, d)
		}
	}
	for _, port := range []uint16{8080, 8081} {
		url := "http://" + at6(c.Addr("n1"), port)
		c.sees(lab.Outside, c.Addr(lab.Outside), 2, url+"/json?"+secretWord)
		fetch := c.must(lab.Outside, "probe", "fetch", "--octets", "300000", url+"/bytes/300000")
		if d := decode[probe.Download](t, fetch); d.Err != "" {
			t.Errorf("%s: %+v", url, d)
		}
	}
	c.sawOnlyWireGuard(wire)
}
