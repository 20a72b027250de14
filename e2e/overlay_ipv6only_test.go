package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// On hosts without IPv4, every way to publish a port works without --ipv6.
func TestE2EDefaultNetworksOnIPv6OnlyHosts(t *testing.T) {
	long(t)
	t.Parallel()
	config := lab.Config{Binary: binary, Managers: 1, Workers: 1, Underlay: lab.Underlay{IPv6Only: true}}
	c := cluster{labtest.Up(t, config), t}
	c.must("n1", "network", "create", "mine")
	c.must("n1", "network", "create", "-d", "overlay", "app")
	for port, line := range map[uint16]string{
		8081: "run -d -p 8081:80",
		8082: "run -d -p 8082:80 --network mine",
		8083: "service create -p 8083:80 --constraint node.hostname==n2",
		8084: "service create -p 8084:80 --constraint node.hostname==n2 --network app",
		8085: "service create -p mode=host,published=8085,target=80 --mode global",
	} {
		r, err := c.Run(t.Context(), "n1", strings.Fields("swarmnet "+line+" -- swarmnet whoami")...)
		if err != nil || r.Code != 0 || strings.Contains(r.Stderr, "refuse IPv6") {
			t.Fatalf("%s: %+v %v", line, r, err)
		}
		url := "http://" + at6(lab.Addr6("n1"), port)
		c.answers(url)
		c.sees(lab.Outside, lab.Addr6(lab.Outside), 1, url)
	}
	c.box("box")
	c.reaches("box", "http://"+at6(lab.Addr6("n2"), 8085))
	c.must("n1", "network", "create", "--ipv6=false", "four")
	c.must("n1", "network", "create", "-o", "mtu=1200", "narrow")
	got := c.must("n1", "network", "inspect", "--format", "{{.Spec.IPv6}}", "bridge", "four", "narrow")
	if got != "true\nfalse\nfalse" {
		t.Errorf("IPv6 of the networks bridge, four and narrow: %q", got)
	}
}
