package kernel

import (
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// masqueradeAll adds another program's table to a node. It masquerades all that leaves by an interface other than lo.
func (n *testNode) masqueradeAll(name string, priority int32) {
	put(n.c.t, n.host.Path, nft.Table{Family: nft.INet, Name: name, Chains: []nft.Chain{{
		Name: "all", Base: baseChain("nat", unix.NF_INET_POST_ROUTING, priority),
		Rules: []nft.Rule{nft.R(nft.INet, nft.OIFNot("lo"), nft.Masquerade())},
	}}})
}

func TestKernelConformanceHostThatMasquerades(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		c.service("web", "10.0.1.200", append(web(model.PublishIngress), publish("", 9090, 80)...)...)
		serve(t, c.task("web", "t1", 0, "app", "10.0.1.11"), "t1", 80)
		for _, n := range c.nodes {
			n.masqueradeAll("usual", prioritySrcNAT)
			n.masqueradeAll("early", priorityMangle)
			saw(t, c.outside, n.under.String()+":8080", "t1", outsideAddr)
			saw(t, c.outside, n.entry6(8080), "t1", outsideAddr6)
			saw(t, n.host, n.under.String()+":8080", "t1", n.under.String())
			saw(t, n.host, "127.0.0.1:8080", "t1", "169.254.77.1")
			saw(t, n.host, "[::1]:8080", "t1", "fd00:5377:6d00::1")
		}
		saw(t, c.outside, "192.0.2.1:9090", "t1", outsideAddr)
		saw(t, c.outside, c.nodes[0].entry6(9090), "t1", outsideAddr6)
	})
}

// Of two chains with the same priority, the newer one comes first.
func TestKernelNoClientPassesForLoopback(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.bothFamilies()
	c.service("web", "10.0.1.200", web(model.PublishIngress)...)
	serve(t, c.task("web", "t1", 0, "app", "10.0.1.11"), "t1", 80)
	n := c.nodes[0]
	n.masqueradeAll("first", priorityFirstNAT)
	for _, to := range []string{"192.0.2.1:8080", n.entry6(8080)} {
		if conn, err := dialBriefly(c.outside, to); err == nil {
			_, as, _ := say(conn)
			conn.Close()
			t.Errorf("a client of %s has reached the task as %s", to, as)
		}
	}
	saw(t, n.host, "127.0.0.1:8080", "t1", "169.254.77.1")
	saw(t, n.host, "[::1]:8080", "t1", "fd00:5377:6d00::1")
}

// The fabric does not know the host's new address yet, so the connection passes the host.
func TestKernelSandboxThroughItsHostIsNotLoopback(t *testing.T) {
	t.Parallel()
	c, n := alone(t)
	serve(t, c.guest("web", 0, "lan", "172.18.0.2", publish("", 8080, 80)...), "web", 80)
	far := c.guest("far", 0, "dmz", "172.18.1.2")
	n.host.With(func(conn *nl.Conn) error {
		return conn.AddAddr(n.host.Link("lo").Index, netip.MustParsePrefix("203.0.113.1/32"))
	})
	saw(t, far, "203.0.113.1:8080", "web", "203.0.113.1")
}
