package kernel

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/overlay"
)

// eagerFastPath is the fast path of the tests: if the kernel can, every hop offloads every connection.
var eagerFastPath = sync.OnceValue(func() FastPath {
	if err := probeFastPath(); err != nil {
		return FastPath{why: err.Error()}
	}
	return FastPath{task: true, entry: true, oneIn: 1}
})

func TestFastPathByVersionAndFlag(t *testing.T) {
	for uname, want := range map[[2]string]bool{
		{"5.10.0-32-amd64", "#1 SMP Debian 5.10.223-1 (2024-08-10)"}: false,
		{"6.1.0-17-amd64", "#1 SMP Debian 6.1.69-1 (2023-12-30)"}:    false,
		{"6.1.0-18-amd64", "#1 SMP Debian 6.1.76-1 (2024-02-01)"}:    true,
		{"6.5.0-44-generic", "#44~22.04.1-Ubuntu SMP"}:               false,
		{"6.8.0-31-generic", "#31-Ubuntu SMP"}:                       true,
		{"7.0-rc1", ""}:                                              true,
	} {
		if got := hasFlowtableFixes(uname[0], uname[1]); got != want {
			t.Errorf("%q: %v", uname, got)
		}
	}
	if c, err := (Choice{}).WithFastPath("off"); err != nil || c.FastPath().On() {
		t.Errorf("off: %v, %v", c.FastPath(), err)
	}
	if _, err := (Choice{}).WithFastPath("yes"); err == nil {
		t.Error("yes is accepted")
	}
}

// fastCluster has two entry nodes, and a task on a third one. The test holds both ends of its connections.
type fastCluster struct {
	*cluster
	home     *testNode
	listener *net.TCPListener
}

type fastConn struct{ client, server *net.TCPConn }

func requireFastPath(t *testing.T) {
	t.Helper()
	if fast := eagerFastPath(); !fast.On() && os.Getenv(kerneltest.RequireEnv) != "all" {
		t.Skipf("needs the fast path, which is %s", fast)
	} else if !fast.On() {
		t.Fatalf("the fast path is %s", fast)
	}
}

func overFastPaths(t *testing.T, test func(*testing.T, fastCluster)) {
	requireFastPath(t)
	overBalancers(t, func(t *testing.T, newCluster makeCluster) { test(t, newFastCluster(newCluster(t, 3))) })
}

func newFastCluster(of *cluster) fastCluster {
	c := fastCluster{cluster: of, home: of.nodes[2]}
	for _, n := range c.nodes {
		n.mesh.cfg.FastPath = eagerFastPath()
	}
	c.bothFamilies()
	c.service("web", "10.0.1.200", web(swarmnet.PublishIngress)...)
	c.task("web", "t1", 2, "app", "10.0.1.11").Do(func() (err error) {
		c.listener, err = net.ListenTCP("tcp", &net.TCPAddr{Port: 80})
		return err
	})
	c.t.Cleanup(func() { c.listener.Close() })
	return c
}

func (c fastCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// open returns a used connection of each family through a node.
func (c fastCluster) open(entry int, from string) (out []fastConn) {
	c.t.Helper()
	for _, to := range []string{c.nodes[entry].under.String() + ":8080", c.nodes[entry].entry6(8080)} {
		client, err := dial(c.outside, "tcp", from, to)
		c.must(err)
		c.must(c.listener.SetDeadline(time.Now().Add(patience)))
		server, err := c.listener.AcceptTCP()
		c.must(err)
		c.t.Cleanup(func() { client.Close(); server.Close() })
		f := fastConn{client.(*net.TCPConn), server}
		c.must(errors.Join(f.client.SetKeepAlive(false), f.server.SetKeepAlive(false)))
		out = append(out, f)
	}
	c.use(out)
	return out
}

func pass(from, to net.Conn, size int) error {
	_ = to.SetReadDeadline(time.Now().Add(patience))
	_, err := from.Write(make([]byte, size))
	if err == nil {
		_, err = io.ReadFull(to, make([]byte, size))
	}
	return err
}

// use sends data in both directions. The task begins, because a client's packet would restore a lost conntrack entry.
func (c fastCluster) use(conns []fastConn) {
	c.t.Helper()
	for _, f := range conns {
		for range 3 {
			c.must(pass(f.server, f.client, 5000))
			c.must(pass(f.client, f.server, 5000))
		}
	}
}

func (c fastCluster) offloaded(n *testNode) int {
	count, err := Offloaded(n.fabric.Path(), n.wanted().Ports[0])
	c.must(err)
	return count
}

// await uses the connections until so many are offloaded on the task's node.
func (c fastCluster) await(want int, conns []fastConn) {
	c.t.Helper()
	for end := time.Now().Add(patience); c.offloaded(c.home) != want; time.Sleep(200 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("%d connections are offloaded, want %d", c.offloaded(c.home), want)
		}
		c.use(conns)
	}
}

func TestKernelFastPathCarriesConnections(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		conns := c.open(0, ":40000")
		c.await(2, conns)
		c.settled("with flows")
		// The same addresses and ports, through the other nodes.
		c.use(append(c.open(1, ":40000"), c.open(2, ":40000")...))
		c.desire("t1", swarmnet.DesireDraining)
		c.apply()
		c.use(conns)

		fast := []*testNode{c.home}
		if _, byIPVS := c.home.mesh.cfg.Balancer.(*IPVS); !byIPVS && !hooksSandboxPorts() {
			fast = append(fast, c.nodes[0])
		}
		for _, n := range fast { // only flows get past this table
			put(t, n.fabric.Path(), nft.Table{Family: nft.INet, Name: "wall", Chains: []nft.Chain{{
				Name: "all", Base: base("filter", unix.NF_INET_FORWARD, 0),
				Rules: []nft.Rule{nft.R(nft.INet, nft.Drop())},
			}}})
		}
		c.use(conns)
	})
}

func TestKernelFastPathEndsConnections(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		isReset := func(err error) {
			t.Helper()
			if !errors.Is(err, syscall.ECONNRESET) {
				t.Fatalf("got %v, want a reset", err)
			}
		}
		reset := func(from, to *net.TCPConn) {
			t.Helper()
			c.must(errors.Join(from.SetLinger(0), from.Close()))
			_, err := to.Read(make([]byte, 1))
			isReset(err)
		}
		for range 2 { // the port is free at once
			for _, f := range c.open(0, ":40000") {
				reset(f.client, f.server)
			}
		}
		for _, f := range c.open(0, ":40001") {
			reset(f.server, f.client)
		}

		// The entry node's address moves to another node, as that of a floating IP whose holder has died.
		moved, address := c.open(0, ":40002")[0], c.nodes[0].under
		next := c.nodes[1]
		eth0, out := next.host.Link("eth0"), c.outside.Link("eth0")
		next.host.With(func(n *nl.Conn) error { return n.AddAddr(eth0.Index, netip.PrefixFrom(address, 32)) })
		c.outside.With(func(n *nl.Conn) error {
			return n.ReplaceRoute(nl.Route{Dst: netip.PrefixFrom(address, 32), Via: next.under, Index: out.Index})
		})
		isReset(pass(moved.client, moved.client, 1))

		// The task is given up.
		c.open(1, ":40003")
		port := c.home.wanted().Ports[0]
		c.remove("t1")
		c.apply()
		for _, n := range c.nodes {
			if left, err := Offloaded(n.fabric.Path(), port); left != 0 || err != nil {
				t.Errorf("%s has %d flows left, %v", n.id, left, err)
			}
		}
		c.settled("without tasks")
	})
}

func TestKernelFastPathFollowsChanges(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		conns := c.open(0, ":0")
		for _, damage := range []func(){
			func() { put(t, c.home.fabric.Path(), nft.Table{Family: nft.INet, Name: fastTaskTable}) },
			func() {
				c.home.fabricNS().With(func(n *nl.Conn) error { return n.DelLink(overlay.VXLANName(ingressVNI)) })
				_, err := c.home.fabric.Reconcile(t.Context(), overlay.Compute(c.home.view(), underlayMTU, 0))
				c.must(err)
			},
		} {
			damage()
			ctx, p := plan.Dry(context.Background())
			_, err := c.home.mesh.Reconcile(ctx, c.home.wanted())
			if diff := strings.Join(p.Lines(), "\n"); !strings.Contains(diff, "flowtable inet "+fastTaskTable) {
				t.Errorf("the diff is %q, %v", diff, err)
			}
			c.apply()
			c.use(conns)
			c.await(2, conns)
		}

		c.returnBy(ReturnByMAC)
		c.apply()
		c.await(0, conns)
		c.returnBy(ReturnByRoute)
		c.apply()
		c.await(2, conns)

		c.narrowed = 100
		c.apply()
		c.use(conns)
		c.await(2, conns)

		c.home.mesh.cfg.FastPath = FastPath{}
		c.apply()
		c.await(0, conns)
		c.use(conns)
		c.settled("when it is off")
	})
}

func TestKernelFastPathYieldsToEncryption(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		conns := c.open(0, ":0")
		app := c.set.Networks["app"]
		app.Spec.Encrypted, app.Encrypted = true, true
		c.set.Networks["app"], c.set.Cluster.Encryption = app, swarmnet.Encryption{}.WithDefaults()
		for _, n := range c.nodes {
			n.newKey()
		}
		c.apply()
		wire := c.home.host.Capture("eth0")
		const secret = "a secret"
		for _, f := range conns {
			_, err := f.client.Write([]byte(secret))
			c.must(err)
		}
		c.await(0, nil)
		if n := wire.Count(func(f []byte) bool { return strings.Contains(string(f), secret) }); n > 0 {
			t.Errorf("%d frames are readable", n)
		}
	})
}

// Kernels differ in the timeout with which a flow returns to conntrack. This test also runs without the fast path.
func TestKernelIdleConnectionsLast(t *testing.T) {
	if os.Getenv("SWARMNET_SKIPS_IDLE_TIME") == "" {
		t.Skip("long: the virtual machines of make test-full run it, because their clocks skip idle time")
	}
	c := newFastCluster(newCluster(t, 3))
	idle := c.open(0, ":0")
	c.nodes[1].mesh.cfg.FastPath.entry = false
	c.apply()
	halfClosed := c.open(1, ":0")
	for _, f := range halfClosed {
		c.must(f.client.CloseWrite())
	}
	for _, f := range c.open(1, ":30000") {
		c.must(errors.Join(f.client.SetLinger(0), f.client.Close()))
	}
	time.Sleep(45 * time.Second)
	for _, f := range halfClosed {
		c.must(pass(f.server, f.client, 1))
	}
	time.Sleep(6 * time.Minute)
	c.use(idle)
	c.home.fabricNS().With(func(n *nl.Conn) error {
		return n.EachFlow(func(f nl.Flow) {
			if f.Src.Port() == 30000 {
				t.Errorf("conntrack keeps %v after its reset", f)
			}
		})
	})
}
