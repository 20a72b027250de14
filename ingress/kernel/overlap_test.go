package kernel

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// lanClient gives the outside host an address that the nodes reach on their LAN, regardless of the cluster's
// networks.
func (c *cluster) lanClient(a netip.Addr) {
	c.t.Helper()
	p := netip.PrefixFrom(a, a.BitLen())
	c.outside.With(func(conn *nl.Conn) error { return conn.AddAddr(c.outside.Link("eth0").Index, p) })
	for _, n := range c.nodes {
		n.host.With(func(conn *nl.Conn) error {
			return conn.ReplaceRoute(nl.Route{Dst: p, Index: n.host.Link("eth0").Index})
		})
	}
}

// A client has an address in the subnet of an overlay network, possibly that of a fabric, gateway or task there. It
// gets replies through every node. The tasks see its address, unless they have their own route to it.
func TestKernelConformanceClientInTheSubnetOfAnOverlay(t *testing.T) {
	t.Parallel()
	overReturnPaths(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 3)
		c.bothFamilies()
		c.network("inner", 5002, "10.0.2.0/24", false)
		inner := c.set.Networks["inner"]
		inner.Spec.Internal = true
		c.set.Networks["inner"] = inner
		c.service6("web", "10.0.1.200", web(model.PublishIngress)...)
		on := map[string]string{"t1": "10.0.1.0/24", "t2": "10.0.1.0/24", "t3": "10.255.0.0/24"}
		serve(t, c.task("web", "t1", 0, "app", "10.0.1.11"), "t1", 80)
		second := c.task("web", "t2", 1, "app", "10.0.1.12")
		serve(t, second, "t2", 80)
		serve(t, c.task("web", "t3", 1, "ingress", "10.255.0.50"), "t3", 80)
		c.alsoOn("t2", "inner", "10.0.2.12", second)
		for _, lan := range []string{
			"10.255.0.200", "10.255.0.1", "10.255.0.2", "10.255.0.50", // unused, of two fabrics, of a task
			"10.0.1.77", "10.0.1.1", "10.0.1.11", // unused, the gateway, of a task
			"10.0.2.77",
		} {
			client := netip.MustParseAddr(lan)
			clients := []netip.Addr{client}
			for network, prefix := range map[string]string{"10.255.0.0/24": "fd00:ff::/64", "10.0.1.0/24": "fd00:1::/64"} {
				if netip.MustParsePrefix(network).Contains(client) {
					clients = append(clients, like(netip.MustParsePrefix(prefix), client).Addr())
				}
			}
			for _, client := range clients {
				c.lanClient(client)
				for _, n := range c.nodes {
					for _, network := range []string{"tcp", "udp"} {
						entry := n.under.String() + ":8080"
						if client.Is6() {
							entry = n.entry6(8080)
						}
						answered := map[string]bool{}
						for try := 0; try < 100 && len(answered) < 3; try++ {
							name, saw := askFrom(t, c.outside, network, netip.AddrPortFrom(client, 0).String(), entry)
							answered[name] = true
							direct := netip.MustParsePrefix(on[name]).Contains(netip.MustParseAddr(lan)) || name == "t2" && lan == "10.0.2.77"
							if kept := saw.Addr() == client; !kept && !direct {
								t.Fatalf("%s %s by %s: %s saw %s", client, network, n.id, name, saw)
							}
						}
						if len(answered) < 3 {
							t.Errorf("%s %s by %s: answered %v, want all three", client, network, n.id, answered)
						}
					}
				}
			}
		}
		c.settled("at the end")
	})
}

// alsoOn connects a task's sandbox to another network, without a gateway.
func (c *cluster) alsoOn(id model.TaskID, network model.NetworkID, addr string, sandbox *kerneltest.NS) {
	c.t.Helper()
	ep := c.set.Endpoints[model.EndpointID(id)].Endpoint
	p := netip.PrefixFrom(netip.MustParseAddr(addr), 24)
	ep.ID, ep.Network, ep.MAC, ep.Addrs, ep.DefaultRoute = model.EndpointID(fmt.Sprintf("%s-%s", id, network)), network, model.MACFor(p.Addr()), []netip.Prefix{p}, false
	c.set.Endpoints[ep.ID] = model.PeerEndpoint{Endpoint: ep, Desired: model.DesireRunning, State: model.TaskRunning}
	c.apply()
	// Only the route to the subnet matters here, so the device may be of any kind.
	sandbox.With(func(conn *nl.Conn) error {
		if err := conn.AddBridge("inner", ep.MAC, underlayMTU); err != nil {
			return err
		}
		l, _, err := conn.Link("inner")
		if err != nil {
			return err
		}
		if err := conn.SetUp(l.Index); err != nil {
			return err
		}
		return conn.AddAddr(l.Index, p)
	})
}

// The same holds for a node's own networks, whether the node is in a cluster or not.
func TestKernelClientInTheSubnetOfABridgeNetwork(t *testing.T) {
	t.Parallel()
	for _, member := range []bool{false, true} {
		t.Run(fmt.Sprintf("member=%t", member), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1)
			if !member {
				c, _ = alone(t)
			}
			c.local("lan", 0, nil)
			c.local("dmz", 1, nil)
			serve(t, c.guest("web", 0, "lan", "172.18.0.2", publish("", 8080, 80)...), "web", 80)
			for client, as := range map[string]string{
				"172.18.0.77": "172.18.0.1", "172.18.0.2": "172.18.0.1", // nobody's, the task's own
				"172.18.1.77": "172.18.1.77", "172.18.1.1": "172.18.1.1", // of another network
			} {
				c.lanClient(netip.MustParseAddr(client))
				for _, network := range []string{"tcp", "udp"} {
					name, saw := askFrom(t, c.outside, network, client+":0", c.nodes[0].under.String()+":8080")
					if name != "web" || saw.Addr().String() != as {
						t.Errorf("%s %s: %s answered and saw %s, want web and %s", client, network, name, saw, as)
					}
				}
			}
			c.settled("at the end")
		})
	}
}
