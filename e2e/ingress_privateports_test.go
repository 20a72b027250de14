package e2e

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

var vpnClientAddr = netip.MustParseAddr("100.64.0.254")

// joinVPN connects a node, at 100.64.0.1, to the host outside through a tunnel.
func (c cluster) joinVPN(node string) {
	c.t.Helper()
	const tunnel = "ip link add wg0 up type vxlan id 9 dstport 4799 remote %s && ip address add %s/24 dev wg0"
	c.sh(lab.Outside, fmt.Sprintf(tunnel, lab.Addr(node), vpnClientAddr))
	c.sh(node, fmt.Sprintf(tunnel, lab.Addr(lab.Outside), "100.64.0.1"))
}

const (
	onLoopback = "published=8081,target=80,ip=127.0.0.1"
	onVPN      = "published=8082,target=80,ip=100.64.0.0/10"
)

// The virtual machine runs this over IPVS.
func TestE2EPrivatePorts(t *testing.T) {
	long(t)
	t.Parallel()
	l := upTables(t, "")
	l.serve("admin", "n2", "--network app -p "+onLoopback+" -p "+onVPN+" -p "+onVPN+",protocol=udp")
	l.serve("lan", "n2", "--network app -p published=8082,target=80,ip=192.0.2.1")
	s := stacks{cluster: l.cluster}.with(t)
	s.run(0, "swarmnet service ls", "127.0.0.1:8081->80/tcp (private), 100.64.0.0/10:8082->80/tcp (private)",
		"192.0.2.1:8082->80/tcp (private)")
	s.run(1, "swarmnet service update --publish-add published=8082,target=80,ip=100.100.0.0/16 web",
		"port 8082/tcp is in use by service admin on 100.64.0.0/10")
	l.answeredAs("lan-0", outsideClient, portOf("n1", 8082))
	for _, node := range three {
		l.answeredAs("admin-0", policyClient{node: node}, "127.0.0.1:8081")
		l.refusesSoon(outsideClient, portOf(node, 8081))
	}
	l.refusesSoon(outsideClient, portOf("n3", 8082))
	l.diagnoses("n3", 0, "private-port ok 8082/tcp.* closed, because this node has no address in 100.64.0.0/10")

	l.joinVPN("n3")
	l.answeredAs("admin-0", outsideClient, "100.64.0.1:8082")
	l.sees(lab.Outside, vpnClientAddr, 2, "http://100.64.0.1:8082")
	l.seesUDP(lab.Outside, vpnClientAddr, "100.64.0.1:8082")
	l.answeredAs("admin-0", l.box(), "100.64.0.1:8082")
	l.sh("n3", "swarmnet trace box :8082", "it is private", "100.64.0.1:8082")
	l.diagnoses("n3", 0, "private-port ok 8082/tcp.* open only at 100.64.0.1 on wg0")
	l.healthy("n1")

	// Without a session, the node learns from the gossip tables that a port has become private.
	l.cutFrom("n1")
	l.mustSoon("n1", "service", "update", "-d", "--publish-rm", "80",
		"--publish-add", "published=8080,target=80,ip=100.64.0.0/10", "web")
	l.refusesSoon(outsideClient, portOf("n3", 8080))
	l.answeredAs("web-0", outsideClient, "100.64.0.1:8080")
}
