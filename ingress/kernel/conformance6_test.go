package kernel

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// six returns the IPv6 address that belongs to an IPv4 address of a dual-stack cluster.
func six(four string) netip.Addr {
	a, prefix := netip.MustParseAddr(four), "fd00:1::/64"
	if a.As4()[0] == 192 {
		prefix = "2001:db8:1::/64"
	}
	return like(netip.MustParsePrefix(prefix), a).Addr()
}

// service6 adds a service with virtual addresses of both families.
func (c *cluster) service6(id model.ServiceID, vip string, ports ...model.PortSpec) {
	c.service(id, vip, ports...)
	s := c.set.Services[id]
	s.VIPs = append(s.VIPs, model.VIP{Network: "app", Addr: six(vip)})
	c.set.Services[id] = s
}

func port6(a netip.Addr, port uint16) string { return netip.AddrPortFrom(a, port).String() }

// Published ports over IPv6: every node forwards to local and remote tasks, and each task sees the client's address.
func TestKernelConformanceIPv6Mesh(t *testing.T) {
	t.Parallel()
	overReturnPaths(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 3)
		c.bothFamilies()
		c.service6("web", "10.0.1.200", web(model.PublishIngress)...)
		var tasks []*kerneltest.NS
		for i, id := range []model.TaskID{"t1", "t2"} { // none on the third node
			tasks = append(tasks, c.task("web", id, i, "app", fmt.Sprintf("10.0.1.1%d", i)))
			serve(t, tasks[i], string(id), 80)
		}
		client := six(outsideAddr)
		for _, network := range []string{"tcp", "udp"} {
			for _, n := range c.nodes {
				answered := map[string]int{}
				for range 40 {
					name, saw := ask(t, c.outside, network, port6(six(n.under.String()), 8080))
					answered[name]++
					if saw.Addr() != client {
						t.Fatalf("%s by %s: %s saw %s, not the client", network, n.id, name, saw)
					}
				}
				if len(answered) != 2 {
					t.Errorf("%s by %s: answered %v, want both", network, n.id, answered)
				}
				if _, saw := ask(t, c.outside, network, n.under.String()+":8080"); saw.Addr().String() != outsideAddr {
					t.Errorf("%s by %s over IPv4: saw %s", network, n.id, saw)
				}
				own := six(n.under.String())
				if _, saw := ask(t, n.host, network, port6(own, 8080)); saw.Addr() != own {
					t.Errorf("%s from %s itself: saw %s", network, n.id, saw)
				}
				ask(t, n.host, network, "[::1]:8080")
				ask(t, tasks[0], network, port6(own, 8080)) // from a task to its own node and to others
			}
		}
		// One source port may have connections to two entry nodes at the same time.
		for _, n := range c.nodes {
			conn, err := dial(c.outside, "tcp", port6(client, 45678), port6(six(n.under.String()), 8080))
			if err != nil {
				t.Fatalf("by %s: %v", n.id, err)
			}
			defer conn.Close()
			defer func() {
				if _, saw, err := say(conn); err != nil || saw.Addr() != client {
					t.Errorf("by %s: saw %s, %v", n.id, saw, err)
				}
			}()
		}
		for _, n := range c.nodes {
			if changes := n.reconcile(); changes != 0 {
				t.Errorf("%s: a second pass changed %d things", n.id, changes)
			}
		}
	})
}

// Host mode and virtual addresses over IPv6: tasks see the client's address, and draining tasks get no new
// connections.
func TestKernelConformanceIPv6HostModeAndVIP(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		c.service6("web", "10.0.1.200", web(model.PublishHost)...)
		c.service6("idle", "10.0.1.201")
		tasks := map[model.TaskID]*kerneltest.NS{}
		for i, id := range []model.TaskID{"t1", "t2"} {
			tasks[id] = c.task("web", id, i, "app", fmt.Sprintf("10.0.1.1%d", i))
			serve(t, tasks[id], string(id), 80)
		}
		c.balance(0, "t1", tasks["t1"])
		for _, network := range []string{"tcp", "udp"} {
			for i, n := range c.nodes {
				if name, saw := ask(t, c.outside, network, port6(six(n.under.String()), 8080)); saw.Addr() != six(outsideAddr) || name != fmt.Sprintf("t%d", i+1) {
					t.Errorf("%s in host mode by %s: %s saw %s", network, n.id, name, saw)
				}
			}
			answered := map[string]int{}
			for range 40 {
				name, saw := ask(t, tasks["t1"], network, port6(six("10.0.1.200"), 80))
				answered[name]++
				if saw.Addr() != like(c.set.Networks["app"].Subnets[1].Prefix, netip.MustParseAddr("10.0.1.10")).Addr() {
					t.Fatalf("%s: %s saw %s, not the caller", network, name, saw)
				}
			}
			if len(answered) != 2 {
				t.Errorf("%s: answered %v, want both, the caller itself too", network, answered)
			}
			refused(t, tasks["t1"], network, port6(six("10.0.1.201"), 80))
		}
		conn, err := dial(tasks["t1"], "tcp", "[::]:0", port6(six("10.0.1.200"), 80))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		first, _, err := say(conn)
		if err != nil {
			t.Fatal(err)
		}
		for id := range tasks {
			ep := c.set.Endpoints[model.EndpointID(id)]
			ep.Desired = model.DesireDraining
			c.set.Endpoints[ep.ID] = ep
		}
		c.balance(0, "t1", tasks["t1"])
		if name, _, err := say(conn); err != nil || name != first {
			t.Errorf("after draining %s answered instead of %s: %v", name, first, err)
		}
		refused(t, tasks["t1"], "tcp", port6(six("10.0.1.200"), 80))
	})
}
