package kernel

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

func TestKernelConformanceSourcePorts(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 1)
		c.bothFamilies()
		c.nodes[0].mesh.cfg.OwnUDPPorts = []uint16{7946}
		c.service("sip", "10.0.1.200", model.PortSpec{Protocol: model.UDP, Published: 5060, Target: 5060},
			model.PortSpec{Published: 5060, Target: 5060},
			model.PortSpec{Protocol: model.UDP, Published: 40000, Target: 40000})
		c.service("other", "10.0.1.201")
		sip, other := c.task("sip", "sip", 0, "app", "10.0.1.11"), c.task("other", "other", 0, "app", "10.0.1.12")
		for i, x := range []struct {
			from    *kerneltest.NS
			network string
			port    uint16
			kept    bool
		}{
			{sip, "udp", 5060, true}, {sip, "tcp", 5060, true}, {sip, "udp", 40000, true},
			{other, "udp", 10000, true}, {other, "tcp", 700, true}, {other, "tcp", 40000, true},
			{other, "udp", 5060, false}, {other, "tcp", 5060, false}, {other, "udp", 40000, false},
			{other, "udp", 7946, false}, {other, "udp", model.DefaultDataPathPort, false},
		} {
			serve(t, c.outside, "outside", 9000+i)
			moved := 0 // a random port may be the same by chance
			for _, host := range []string{outsideAddr, "[" + outsideAddr6 + "]"} {
				_, as := askFrom(t, x.from, x.network, fmt.Sprint(":", x.port), fmt.Sprint(host, ":", 9000+i))
				if as.Port() != x.port {
					moved++
				}
				if !x.kept && as.Port() < 32768 {
					t.Errorf("%d: %d/%s arrives from %s", i, x.port, x.network, as)
				}
			}
			if x.kept != (moved == 0) {
				t.Errorf("%d: %d/%s has changed %d times, kept should be %v", i, x.port, x.network, moved, x.kept)
			}
		}
	})
}

// A sandbox has sent from a port to a peer. Then the port leads to another sandbox, and the peer's requests must, too.
func TestKernelConformanceSourcePortIsGivenUp(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		for _, hostIP := range []string{"", "192.0.2.1"} {
			c := newCluster(t, 1)
			old := c.guest("old", 0, "app", "10.0.1.11", publish(hostIP, 5060, 5060)...)
			peer, err := dial(c.outside, "udp", ":5070", "192.0.2.1:5060")
			if err != nil {
				t.Fatal(err)
			}
			defer peer.Close()
			registers(t, old, peer)
			c.remove("old")
			serve(t, c.guest("new", 0, "app", "10.0.1.12", publish(hostIP, 5060, 5060)...), "new", 5060)
			if name, _, err := say(peer); name != "new" {
				t.Errorf("on %q, %q answers: %v", hostIP, name, err)
			}
		}
	})
}

// A task may send before the node knows that the port leads to it.
func TestKernelSourcePortIsGained(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.service("sip", "10.0.1.200", web(model.PublishIngress)...)
	c.service("other", "10.0.1.201")
	box := c.task("other", "t1", 0, "app", "10.0.1.11")
	serve(t, c.outside, "outside", 9000)
	if _, as := askFrom(t, box, "udp", ":8080", outsideAddr+":9000"); as.Port() == 8080 {
		t.Fatalf("another service's port is used: %s", as)
	}
	ep := c.set.Endpoints["t1"]
	ep.Service = "sip"
	c.set.Endpoints["t1"] = ep
	c.apply()
	if _, as := askFrom(t, box, "udp", ":8080", outsideAddr+":9000"); as.Port() != 8080 {
		t.Errorf("the task's own port arrives as %s", as)
	}
}

// registers sends from port 5060 of a sandbox until the peer, which only accepts that port, has got a datagram.
// More of them may follow, so each has the form of a late reply, which the peer's next request skips.
func registers(t *testing.T, box *kerneltest.NS, peer net.Conn) {
	t.Helper()
	conn, err := dial(box, "udp", ":5060", peer.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	testwait.Until(t, "a datagram arrives", func() bool {
		_, _ = fmt.Fprintln(conn, "old", conn.LocalAddr(), "register")
		_ = peer.SetReadDeadline(time.Now().Add(askAgain))
		_, err := peer.Read(make([]byte, 64))
		return err == nil
	})
}
