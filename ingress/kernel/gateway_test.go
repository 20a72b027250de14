package kernel

import (
	"net"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

const (
	hostEnd, hostEnd6     = "169.254.77.1", "fd00:5377:6d00::1"
	fabricEnd, fabricEnd6 = "169.254.77.2", "fd00:5377:6d00::2"
)

func TestKernelConformanceGatewayIsTheHost(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		c.network("db", 5002, "10.0.2.0/24", false)
		c.local("lan", 0, nil)
		serve(t, c.nodes[0].host, "host1", 9090)
		serve(t, c.nodes[1].host, "host2", 9090)
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		c.service("edge", "10.0.1.201")
		onOverlay := c.task("web", "t1", 1, "app", "10.0.1.11")
		serve(t, onOverlay, "t1", 80)
		onIngress := c.task("edge", "t2", 0, "ingress", "10.255.0.50")
		onBridge, onDB := c.guest("box", 0, "lan", "172.18.0.2"), c.guest("db", 0, "db", "10.0.2.5")

		saw(t, onOverlay, "10.0.1.1:9090", "host2", fabricEnd)
		saw(t, onOverlay, "[fd00:1::1]:9090", "host2", fabricEnd6)
		saw(t, onIngress, "10.255.0.1:9090", "host1", fabricEnd)
		saw(t, onIngress, "[fd00:ff::1]:9090", "host1", fabricEnd6)
		saw(t, onBridge, "172.18.0.1:9090", "host1", "172.18.0.2")
		saw(t, onDB, "172.18.0.1:9090", "host1", fabricEnd) // as Compose files use the gateway of Docker's default bridge
		saw(t, onDB, "10.0.2.1:9091", "", "")

		t.Log("published ports")
		saw(t, onDB, "10.0.2.1:8080", "t1", "10.0.2.5")
		saw(t, onIngress, "10.255.0.1:8080", "t1", "10.255.0.50")
		saw(t, onOverlay, "10.0.1.1:8080", "t1", "10.0.1.1")

		t.Log("another node's address on the ingress network")
		saw(t, onIngress, "10.255.0.2:9090", "", "")
		saw(t, onIngress, "[fd00:ff::2]:9090", "", "")
	})
}

// A node knows networks that it has no bridge for. A machine outside may have the address of such a gateway.
func TestKernelGatewayOfAnAbsentNetworkIsOutside(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.local("lan", 0, nil)
	c.routeOutside("10.0.1.1/32")
	serve(t, c.nodes[0].host, "host", 9090)
	serve(t, c.outside, "outside", 9090)
	if name, _ := ask(t, c.guest("box", 0, "lan", "172.18.0.2"), "tcp", "10.0.1.1:9090"); name != "outside" {
		t.Errorf("%s answers", name)
	}
}

// Stale conntrack entries are deleted when ports or tasks change. Those of connections to the host are not stale, unless
// a UDP port is now published.
func TestKernelGatewayConnectionsOutlastChanges(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.local("lan", 0, nil)
	serve(t, c.nodes[0].host, "host", 9090)
	var toHost, toPort []net.Conn
	for gateway, box := range map[string]*kerneltest.NS{
		"10.0.1.1": c.guest("a", 0, "app", "10.0.1.11"), "172.18.0.1": c.guest("b", 0, "lan", "172.18.0.2"),
	} {
		toHost = append(toHost, connected(t, box, "tcp", gateway+":9090"))
		early := connected(t, box, "udp", gateway+":5353")
		_, _, _ = sayTimes(early, "early", 1) // nothing listens yet
		toPort = append(toPort, early)
	}
	entries := c.nodes[0].fabricFlowsTo(9090)
	for i, addr := range []string{"172.18.0.3", "172.18.0.4"} {
		id := []model.TaskID{"first", "second"}[i]
		serve(t, c.guest(id, 0, "lan", addr, publish("", 5353, 53)...), string(id), 53)
		for _, conn := range toPort {
			if name, _, err := say(conn); name != string(id) {
				t.Errorf("%s: %q answers instead of %s: %v", conn.RemoteAddr(), name, id, err)
			}
		}
		c.remove(id)
		c.apply()
	}
	// The client's next packet would create an entry again, but the host's next packet would not.
	if left := c.nodes[0].fabricFlowsTo(9090); left != entries || entries != len(toHost) {
		t.Errorf("of %d conntrack entries, %d are left", entries, left)
	}
}

func connected(t *testing.T, from *kerneltest.NS, network, to string) net.Conn {
	t.Helper()
	conn, err := dial(from, network, ":0", to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestKernelConformanceStandaloneSeesItsHostAsTheGateway(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 1)
		c.local("lan", 0, nil)
		host := c.nodes[0].host
		serve(t, c.guest6("box", "lan", 0, 2, publish("", 8081, 80)...), "box", 80)
		saw(t, host, "127.0.0.1:8081", "box", "172.18.0.1")
		saw(t, host, "[::1]:8081", "box", "fd18::1")
		saw(t, host, "172.18.0.2:80", "box", "172.18.0.1")
		saw(t, c.outside, "192.0.2.1:8081", "box", outsideAddr)

		t.Log("policies take the host's end of the link for loopback")
		c.service("web", "10.0.1.200", web(model.PublishHost)...)
		serve(t, c.task("web", "t1", 0, "lan", "172.18.0.3"), "t1", 80)
		saw(t, host, "127.0.0.1:8080", "t1", hostEnd)
		joined := c.set.Tasks["box"]
		joined.Member = "web"
		c.set.Tasks["box"] = joined
		c.apply()
		saw(t, host, "172.18.0.2:80", "box", hostEnd)
	})
}
