package kernel

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// private returns the TCP and UDP port of `-p published=PUBLISHED,target=80,ip=ADDRS`.
func private(published uint16, addrs string) (out []model.PortSpec) {
	r := netip.MustParsePrefix(addrs)
	for _, p := range web(model.PublishIngress) {
		p.Published, p.HostIP, p.PrefixLen = published, r.Addr(), uint32(r.Bits())
		out = append(out, p)
	}
	return out
}

// vpnClient gives the node an interface with the addresses 100.64.N.1 and fd7a:N::1, and returns the host at its other
// end, whose addresses end with 2.
func (n *testNode) vpnClient(subnet int) *kerneltest.NS {
	client := kerneltest.NewNamespace(n.c.t)
	end := func(ns *kerneltest.NS, last int) kerneltest.End {
		addrs := []string{fmt.Sprintf("100.64.%d.%d/24", subnet, last), fmt.Sprintf("fd7a:%d::%d/64", subnet, last)}
		return kerneltest.End{NS: ns, Name: fmt.Sprint("vpn", subnet), Addrs: addrs}
	}
	kerneltest.Veth(n.c.t, underlayMTU, end(n.host, 1), end(client, 2))
	return client
}

// routeVia makes a namespace send its packets for an address to a neighbour on eth0.
func routeVia(ns *kerneltest.NS, addr, via string) {
	dst := netip.MustParseAddr(addr)
	r := nl.Route{Dst: netip.PrefixFrom(dst, dst.BitLen()), Via: netip.MustParseAddr(via), Index: ns.Link("eth0").Index}
	ns.With(func(c *nl.Conn) error { return c.ReplaceRoute(r) })
}

// routeLoopbackVia is routeVia for 127.0.0.1, which the namespace gives up.
func routeLoopbackVia(ns *kerneltest.NS, via string) {
	lo := ns.Link("lo").Index
	ns.With(func(c *nl.Conn) error {
		return errors.Join(c.Sysctl("net/ipv4/conf/all/route_localnet", "1"), c.DelAddr(lo, netip.MustParsePrefix("127.0.0.1/8")))
	})
	routeVia(ns, "127.0.0.1", via)
}

// reachesNoTask checks that a client's first packets to a port do not get to the task. An answer cannot tell, because
// it may be lost on its way back. They are followed by a request to an open port, which takes the same way.
func reachesNoTask(t *testing.T, task, client *kerneltest.NS, to, open string) {
	t.Helper()
	const from = 23456
	arriving := task.Capture("eth0")
	udp, err := dial(client, "udp", fmt.Sprint(":", from), to)
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	if _, err := fmt.Fprintln(udp, "unwanted datagram"); err != nil {
		t.Fatal(err)
	}
	if conn, err := dialBriefly(client, to); err == nil {
		conn.Close()
		t.Errorf("%s accepts a connection", to)
	}
	conn, err := dial(client, "udp", ":0", open)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, _, err := sayTimes(conn, "welcome", 10); err != nil {
		t.Fatal(err)
	}
	arriving.Await("the welcome datagram", 1, func(frame []byte) bool { return bytes.Contains(frame, []byte("welcome")) })
	if arriving.Count(func(frame []byte) bool { return bytes.Contains(frame, []byte("unwanted datagram")) }) > 0 {
		t.Errorf("a datagram to %s has reached the task", to)
	}
}

func TestKernelConformancePrivatePortsOpenOnlyInTheirRange(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		entry, server := c.nodes[0], c.nodes[1]
		// Each port has a service of its own, because IPVS leaves ports with a common target to nftables.
		for i, addrs := range []string{"100.64.0.0/10", "fd7a::/16", "127.0.0.1/32", "::1/128"} {
			id := model.ServiceID(fmt.Sprint("s", i))
			c.service(id, fmt.Sprint("10.0.1.20", i), private(8081, addrs)...)
			serve(t, c.task(id, model.TaskID(id), 1, "app", fmt.Sprint("10.0.1.1", i)), string(id), 80)
		}
		for _, n := range c.nodes {
			saw(t, n.host, "127.0.0.1:8081", "s2", "169.254.77.1")
			saw(t, n.host, "[::1]:8081", "s3", "fd00:5377:6d00::1")
			saw(t, n.host, "127.0.0.2:8081", "", "")
			saw(t, n.host, n.under.String()+":8081", "", "")
			saw(t, c.outside, n.under.String()+":8081", "", "")
			saw(t, c.outside, n.entry6(8081), "", "")
		}

		// The addresses appear later, one after the other.
		var clients []*kerneltest.NS
		for subnet := 1; subnet <= 2; subnet++ {
			clients = append(clients, entry.vpnClient(subnet))
			entry.reconcile()
			for i, client := range clients {
				saw(t, client, fmt.Sprintf("100.64.%d.1:8081", i+1), "s0", fmt.Sprintf("100.64.%d.2", i+1))
				saw(t, client, fmt.Sprintf("[fd7a:%d::1]:8081", i+1), "s1", fmt.Sprintf("fd7a:%d::2", i+1))
			}
		}
		saw(t, entry.host, "100.64.1.1:8081", "s0", "100.64.1.1")
		for n, want := range map[*testNode]int{entry: 12, server: 4} {
			if changes := n.reconcile(); changes != 0 || len(n.mesh.Held()) != want || len(n.mesh.Degraded()) != 0 {
				t.Errorf("%s: %d changes, held %v, degraded %v", n.id, changes, n.mesh.Held(), n.mesh.Degraded())
			}
		}

		// A narrower range with the same first address closes the rest.
		c.service("s0", "10.0.1.200", private(8081, "100.64.0.0/23")...)
		c.apply()
		saw(t, clients[0], "100.64.1.1:8081", "s0", "100.64.1.2")
		saw(t, clients[1], "100.64.2.1:8081", "", "")
	})
}

func TestKernelConformancePrivatePortsRefuseOtherWaysIn(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		n := c.nodes[0]
		n.vpnClient(1)
		c.local("lan", 0, nil)
		ports := slices.Concat(web(model.PublishIngress), private(8081, "127.0.0.1/32"), publish("127.0.0.1", 8084, 80),
			private(8082, "100.64.0.0/10"), private(8082, "fc00::/7"), private(8083, "128.0.0.0/2"))
		for i, p := range ports {
			ports[i].Target = p.Published
		}
		c.service("web", "10.0.1.200", ports...)
		task := c.task("web", "t1", 0, "app", "10.0.1.11")
		for port := 8080; port <= 8084; port++ {
			serve(t, task, "t1", port)
		}
		const open = "192.0.2.1:8080"

		// A neighbour on the public interface routes the private addresses to the node.
		routeVia(c.outside, "100.64.1.1", "192.0.2.1")
		routeVia(c.outside, "fd7a:1::1", "2001:db8:1::1")
		routeVia(c.outside, "169.254.77.2", "192.0.2.1")
		routeVia(c.outside, "fd00:5377:6d00::2", "2001:db8:1::1")
		routeLoopbackVia(c.outside, "192.0.2.1")
		saw(t, c.outside, "100.64.1.1:8080", "t1", outsideAddr) // so the route works
		saw(t, c.outside, "100.64.1.1:8082", "", "")
		saw(t, c.outside, "[fd7a:1::1]:8082", "", "")
		reachesNoTask(t, task, c.outside, "127.0.0.1:8081", open)
		reachesNoTask(t, task, c.outside, "127.0.0.1:8084", open)
		key := ingress.PortKey{Protocol: model.UDP, Published: 8081, HostIP: netip.MustParseAddr("127.0.0.1")}
		alias := n.mesh.appliedHost.Load().aliasByPort[key]
		reachesNoTask(t, task, c.outside, fmt.Sprint("169.254.77.2:", alias), open)
		reachesNoTask(t, task, c.outside, fmt.Sprint("[fd00:5377:6d00::2]:", alias), open)

		// A container reaches the port at the host's address, but not at loopback. Neither its gateway nor the host's end
		// of the link to the fabric opens a port, even if it lies in the range.
		box := c.guest("box", 0, "lan", "172.18.0.2")
		saw(t, box, "100.64.1.1:8082", "t1", "172.18.0.2")
		for _, port := range []string{":8081", ":8082", ":8083"} {
			saw(t, box, "172.18.0.1"+port, "", "")
			saw(t, box, "169.254.77.1"+port, "", "")
		}
		saw(t, n.host, "[fd00:5377:6d00::1]:8082", "", "")
		closed := c.set.Networks["lan"]
		closed.ID, closed.VNI, closed.Spec.Internal = "closed", closed.VNI+1, true
		closed.Subnets = []model.Subnet{{Prefix: netip.MustParsePrefix("172.18.1.0/24"), Gateway: netip.MustParseAddr("172.18.1.1")}}
		c.set.Networks[closed.ID] = closed
		if conn, err := dialBriefly(c.guest("internal", 0, closed.ID, "172.18.1.2"), "100.64.1.1:8082"); err == nil {
			conn.Close()
			t.Error("a container on an internal network gets in")
		}
		routeLoopbackVia(box, "172.18.0.1")
		reachesNoTask(t, task, box, "127.0.0.1:8081", open)
		reachesNoTask(t, task, box, "127.0.0.1:8084", open)

		// On the ingress network, the tasks of other nodes are neighbours of this node's fabric.
		c.service("other", "10.0.1.201")
		saw(t, c.task("other", "near", 0, "ingress", "10.255.0.50"), "100.64.1.1:8082", "t1", "10.255.0.50")
		far := c.task("other", "far", 1, "ingress", "10.255.0.51")
		routeVia(far, "100.64.1.1", "10.255.0.1")
		reachesNoTask(t, task, far, "100.64.1.1:8082", open)
	})
}

func TestKernelConformancePrivatePortReplacesAPublicOne(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 1)
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		serve(t, c.task("web", "t1", 0, "app", "10.0.1.11"), "t1", 80)
		flow, err := dial(c.outside, "udp", ":0", "192.0.2.1:8080")
		if err != nil {
			t.Fatal(err)
		}
		defer flow.Close()
		if _, _, err := say(flow); err != nil {
			t.Fatal(err)
		}

		c.service("web", "10.0.1.200", private(8080, "127.0.0.1/32")...)
		c.apply() // one pass is enough
		saw(t, c.nodes[0].host, "127.0.0.1:8080", "t1", "169.254.77.1")
		saw(t, c.outside, "192.0.2.1:8080", "", "")
		if name, _, err := say(flow); err == nil {
			t.Errorf("%s still answers a UDP client from outside", name)
		}

		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		c.apply()
		saw(t, c.outside, "192.0.2.1:8080", "t1", outsideAddr)
	})
}

func TestAddressInTwoRangesGoesToOneOwner(t *testing.T) {
	addr := netip.MustParseAddr("10.1.0.1")
	port := func(owner model.ServiceID, addrs string, backends int) ingress.Port {
		r := netip.MustParsePrefix(addrs)
		return ingress.Port{Service: owner, Published: 80, HostIP: r.Addr(), Private: r, Backends: make([]ingress.Backend, backends)}
	}
	removed, next := port("removed", "10.0.0.0/8", 0), port("next", "10.1.0.0/16", 1)
	container := ingress.Port{Published: 80, HostIP: addr}
	for want, ports := range map[model.ServiceID][]ingress.Port{"next": {removed, next}, "": {next, container}} {
		got, _ := expandPrivatePortsAt(ports, []ingress.HostAddr{{Addr: addr}})
		if len(got) != 1 || got[0].Service != want || got[0].HostIP != addr {
			t.Errorf("got %v, want the port of %q", got, want)
		}
	}
}

// A port must not take the number of another, which may be public.
func TestPortWithoutAFreeAliasStaysClosed(t *testing.T) {
	var ports []ingress.Port
	for n := range uint16(aliasCount) {
		ports = append(ports, ingress.Port{Published: firstAlias + n})
	}
	inside, called := assignAliases(append(ports, ingress.Port{Published: 80, HostIP: netip.IPv6Loopback()}))
	if len(inside) != aliasCount || len(called) != 0 {
		t.Errorf("%d ports in the fabric, with the aliases %v", len(inside), called)
	}
}
