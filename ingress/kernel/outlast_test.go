package kernel

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// hold opens a TCP connection and a UDP flow, and checks which server answers on them.
func hold(t *testing.T, from *kerneltest.NS, to, server string) (conns []net.Conn) {
	t.Helper()
	for _, network := range []string{"tcp", "udp"} {
		conn, err := dial(from, network, ":0", to)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conns = append(conns, conn)
	}
	answeredBy(t, server, conns...)
	return conns
}

func answeredBy(t *testing.T, server string, conns ...net.Conn) {
	t.Helper()
	for _, conn := range conns {
		if name, _, err := sayTimes(conn, fmt.Sprint("hello-", said.Add(1)), 10); name != server {
			t.Errorf("%s %s: %q answers instead of %s: %v", conn.RemoteAddr().Network(), conn.RemoteAddr(), name, server, err)
		}
	}
}

// expireUDP deletes the node's conntrack entries of UDP, as a pause of 30 s does. IPVS remembers these flows.
func (n *testNode) expireUDP() {
	n.c.t.Helper()
	for _, ns := range []string{n.host.Path, n.fabric.Path()} {
		if _, err := deleteFlows(ns, func(f nl.Flow) bool { return f.Proto == unix.IPPROTO_UDP }); err != nil {
			n.c.t.Fatal(err)
		}
	}
}

// stop tells a task to stop.
func (c *cluster) stop(id model.TaskID) {
	task := c.set.Tasks[id]
	task.Desired = model.DesireShutdown
	c.set.Tasks[id] = task
	c.desire(id, task.Desired)
	c.apply()
}

// A phone registers with a server, which calls it after a pause. The phone's NAT admits only the server's port.
func TestKernelConformanceServerCallsFromItsPortAfterAPause(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 1)
		c.bothFamilies()
		c.local("lan", 0, nil)
		c.service("sip", "10.0.1.200", slices.Concat(publish("", 5060, 5060), publish("192.0.2.1", 5061, 5061),
			publish("2001:db8:1::1", 5062, 5062), publish("", 40000, 40000))...)
		task := c.task("sip", "sip", 0, "app", "10.0.1.11")
		guest := c.guest("guest", 0, "lan", "172.18.0.2", slices.Concat(publish("", 5070, 5070), publish("192.0.2.1", 5071, 5071))...)
		for to, server := range map[string]*kerneltest.NS{
			"192.0.2.1:5060": task, "[2001:db8:1::1]:5060": task, "192.0.2.1:5061": task, "[2001:db8:1::1]:5062": task,
			"192.0.2.1:40000": task, "192.0.2.1:5070": guest, "192.0.2.1:5071": guest,
		} {
			published := netip.MustParseAddrPort(to)
			pbx, phone := listenUDP(t, server, published.Port()), listenUDP(t, c.outside, 0)
			registered := sendUntilReceived(t, phone, published, pbx)
			for range 2 {
				c.nodes[0].expireUDP()
				if caller := sendUntilReceived(t, pbx, registered, phone); caller != published {
					t.Errorf("the call of %s arrives from %s", published, caller)
				}
				if answers := sendUntilReceived(t, phone, published, pbx); answers != registered {
					t.Errorf("%s has registered at %s, and answers from %s", registered, published, answers)
				}
			}
			pbx.Close()
		}
	})
}

func listenUDP(t *testing.T, ns *kerneltest.NS, port uint16) (conn *net.UDPConn) {
	ns.Do(func() (err error) { conn, err = net.ListenUDP("udp", &net.UDPAddr{Port: int(port)}); return err })
	t.Cleanup(func() { conn.Close() })
	return conn
}

// sendUntilReceived repeats a datagram until it arrives at receiver, and returns the source that it has there.
func sendUntilReceived(t *testing.T, sender *net.UDPConn, to netip.AddrPort, receiver *net.UDPConn) netip.AddrPort {
	t.Helper()
	text, buf := fmt.Sprint(said.Add(1)), make([]byte, 100)
	for range patience / askAgain {
		if _, err := sender.WriteToUDPAddrPort([]byte(text), to); err != nil {
			t.Fatal(err)
		}
		_ = receiver.SetReadDeadline(time.Now().Add(askAgain))
		for {
			n, from, err := receiver.ReadFromUDPAddrPort(buf)
			if err != nil {
				break
			}
			if string(buf[:n]) == text {
				return netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
			}
		}
	}
	t.Fatalf("no datagram arrives at %s", to)
	return netip.AddrPort{}
}

func TestKernelConformancePrivatePortOutlastsItsAddress(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		n := c.nodes[0]
		// The client's route does not depend on the address, so its packets also arrive while that is gone.
		client, link, addr := c.outside, n.host.Link("eth0").Index, netip.MustParsePrefix("192.0.2.97/32")
		n.host.With(func(conn *nl.Conn) error { return conn.AddAddr(link, addr) })
		routeVia(client, "192.0.2.97", n.under.String())
		c.service("web", "10.0.1.200", private(8081, "192.0.2.96/27")...) // the range has the client, too
		serve(t, c.task("web", "t1", 1, "app", "10.0.1.11"), "t1", 80)
		conns := hold(t, client, "192.0.2.97:8081", "t1")
		aliases := n.mesh.appliedHost.Load().aliasByPort

		n.host.With(func(conn *nl.Conn) error { return conn.DelAddr(link, addr) })
		n.reconcile()
		c.settled("without the address")
		answeredBy(t, "t1", conns[0])
		for key, alias := range aliases { // the port is closed in the fabric, too
			refused(t, n.host, key.Protocol.String(), fmt.Sprint("169.254.77.2:", alias))
		}

		n.host.With(func(conn *nl.Conn) error { return conn.AddAddr(link, addr) })
		n.reconcile()
		answeredBy(t, "t1", conns...)
		saw(t, client, "192.0.2.97:8081", "t1", outsideAddr)
	})
}

// The task has a port in each mode. Its clients in the routing mesh have another task to go to, and the others do not.
func TestKernelConformanceStoppingTaskServesItsHostPorts(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		hostPorts := slices.Concat(publish("", 8081, 81), publish("127.0.0.1", 8082, 82))
		c.service("web", "10.0.1.200", slices.Concat(web(model.PublishIngress), hostPorts)...)
		c.service("other", "10.0.1.201")
		old, neighbour := c.task("web", "old", 0, "app", "10.0.1.11"), c.task("other", "near", 0, "app", "10.0.1.12")
		for port := 80; port <= 82; port++ {
			serve(t, old, "old", port)
		}
		n := c.nodes[0]
		holdHostPorts := func(server string) []net.Conn {
			return slices.Concat(hold(t, c.outside, "192.0.2.1:8081", server), hold(t, c.outside, n.entry6(8081), server),
				hold(t, n.host, "127.0.0.1:8082", server), hold(t, neighbour, "192.0.2.1:8081", server))
		}
		mesh, direct := hold(t, c.outside, "192.0.2.1:8080", "old"), holdHostPorts("old")
		serve(t, c.task("web", "far", 1, "app", "10.0.1.13"), "far", 80)

		c.stop("old")
		answeredBy(t, "old", mesh[0])
		answeredBy(t, "far", mesh[1])
		answeredBy(t, "old", direct...)
		holdHostPorts("old")
		c.settled("while the task stops")

		// The next owner gets new connections and UDP flows at once.
		c.service("next", "10.0.1.202", hostPorts...)
		next := c.task("next", "next", 0, "app", "10.0.1.14")
		serve(t, next, "next", 81)
		serve(t, next, "next", 82)
		holdHostPorts("next")
		for _, conn := range direct {
			answeredBy(t, map[string]string{"tcp": "old", "udp": "next"}[conn.RemoteAddr().Network()], conn)
		}
	})
}

// The guest of `make e2e-vm` has loaded ip_vs_ftp.
func TestKernelConformanceFTPServerNamesItsOwnAddress(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		const reply = "227 Entering Passive Mode (192,0,2,1,117,48)\r\n"
		c := newCluster(t, 1)
		c.service("ftp", "10.0.1.200", model.PortSpec{Published: 21, Target: 21})
		var listener net.Listener
		c.task("ftp", "ftp", 0, "app", "10.0.1.11").Do(func() (err error) { listener, err = net.Listen("tcp", ":21"); return err })
		defer listener.Close()
		go func() {
			if conn, err := listener.Accept(); err == nil {
				defer conn.Close()
				_, _ = conn.Read(make([]byte, 100))
				_, _ = io.WriteString(conn, reply)
			}
		}()
		conn, err := dial(c.outside, "tcp", ":0", "192.0.2.1:21")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(patience))
		_, _ = io.WriteString(conn, "PASV\r\n")
		if got, err := io.ReadAll(conn); string(got) != reply {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
