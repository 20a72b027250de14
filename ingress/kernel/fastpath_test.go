package kernel

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/flowcache"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// eagerFastPath is the fast path of the tests: if the kernel can, it learns from the first packet after the handshake.
var eagerFastPath = sync.OnceValue(func() FastPath { return probedFastPath(1) })

func TestFastPathByFlag(t *testing.T) {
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
	task     *kerneltest.NS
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
	c.service("web", "10.0.1.200", web(model.PublishIngress)...)
	c.task = of.task("web", "t1", 2, "app", "10.0.1.11")
	c.listener = c.listen(c.task, 80)
	return c
}

// listen returns a listener whose connections send no keepalives.
func (c *cluster) listen(ns *kerneltest.NS, port int) *net.TCPListener {
	var l net.Listener
	ns.Do(func() (err error) {
		l, err = (&net.ListenConfig{KeepAlive: -1}).Listen(c.t.Context(), "tcp", fmt.Sprint(":", port))
		return err
	})
	c.t.Cleanup(func() { l.Close() })
	return l.(*net.TCPListener)
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// open returns a used connection of each family through a node. Only the first one can take the fast path.
func (c fastCluster) open(entry int, from string) (out []fastConn) {
	c.t.Helper()
	for _, to := range []string{c.nodes[entry].under.String() + ":8080", c.nodes[entry].entry6(8080)} {
		out = append(out, c.connect(c.outside, from, to, c.listener))
	}
	return out
}

// outbound returns a used connection from the task to a port of the outside host.
func (c fastCluster) outbound(port int) fastConn {
	c.t.Helper()
	return c.connect(c.task, ":0", fmt.Sprint(outsideAddr, ":", port), c.listen(c.outside, port))
}

func (c fastCluster) connect(ns *kerneltest.NS, from, to string, l *net.TCPListener) fastConn {
	c.t.Helper()
	client, err := dial(ns, "tcp", from, to)
	c.must(err)
	c.must(l.SetDeadline(time.Now().Add(patience)))
	server, err := l.AcceptTCP()
	c.must(err)
	c.t.Cleanup(func() { client.Close(); server.Close() })
	f := fastConn{client.(*net.TCPConn), server}
	c.must(f.client.SetKeepAlive(false))
	c.use([]fastConn{f})
	return f
}

func pass(from, to net.Conn, size int) error {
	deadline := time.Now().Add(patience)
	_, _ = from.SetWriteDeadline(deadline), to.SetReadDeadline(deadline)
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

// await uses the connections until so many are on the fast path of the task's node.
func (c fastCluster) await(want int, conns []fastConn) {
	c.t.Helper()
	testwait.NoError(c.t, "the fast path", func() error {
		c.use(conns)
		count, err := Offloaded(c.home.fabric.Path(), c.home.wanted().Ports[0])
		if err == nil && count != want {
			err = fmt.Errorf("it has %d connections, want %d", count, want)
		}
		return err
	})
}

// counter returns a value of /proc/net/snmp in a namespace.
func counter(ns *kerneltest.NS, group, name string) (value int) {
	ns.Do(func() error {
		text, err := os.ReadFile("/proc/thread-self/net/snmp")
		if err != nil {
			return err
		}
		var names, values []string
		for line := range strings.Lines(string(text)) {
			if strings.HasPrefix(line, group+":") {
				names, values = values, strings.Fields(line)
			}
		}
		value, err = strconv.Atoi(values[slices.Index(names, name)])
		return err
	})
	return value
}

// routed returns the number of IPv4 packets that have taken the usual path through any fabric.
func (c *cluster) routed() (sum int) {
	for _, n := range c.nodes {
		sum += counter(n.fabricNS(), "Ip", "InReceives")
	}
	return sum
}

const requestsOfABurst = 50

// routedOfABurst returns how many packets of some small requests take the usual path.
func (c *cluster) routedOfABurst(f fastConn) int {
	c.t.Helper()
	before := c.routed()
	for range requestsOfABurst {
		c.must(pass(f.client, f.server, 8))
		c.must(pass(f.server, f.client, 8))
	}
	return c.routed() - before
}

// awaitShortcut waits until both directions of a connection skip all fabrics on its way.
func (c *cluster) awaitShortcut(what string, f fastConn) {
	c.t.Helper()
	testwait.Until(c.t, what+" on the fast path", func() bool { return c.routedOfABurst(f) < requestsOfABurst/2 })
}

func TestKernelFastPathCarriesConnections(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		conns := c.open(0, ":40000")
		c.await(1, conns)
		c.settled("with cached connections")
		// The same addresses and ports, through the other nodes.
		conns = slices.Concat(conns, c.open(1, ":40000"), c.open(2, ":40000"))
		ways := map[string]fastConn{
			"a remote task": conns[0], "a second entry node": conns[2], "a local task": conns[4],
			"outbound": c.outbound(81), "hairpin": c.connect(c.task, ":0", c.home.under.String()+":8080", c.listener),
		}
		c.desire("t1", model.DesireDraining)
		c.apply()
		for what, f := range ways {
			c.awaitShortcut(what, f)
		}
		c.use(conns)
	})
}

// With the daemon's setting, conntrack sees all of a short connection, and the beginning of each second of a long one.
func TestKernelFastPathLeavesShortConnectionsAlone(t *testing.T) {
	requireFastPath(t)
	c := newFastCluster(newCluster(t, 3))
	choice, err := Choice{}.WithFastPath("auto")
	c.must(err)
	for _, n := range c.nodes {
		n.mesh.cfg.FastPath = choice.FastPath()
	}
	c.returnBy(ReturnByFaster) // new appliers
	c.apply()
	client, err := dial(c.outside, "tcp", ":0", c.home.under.String()+":8080")
	c.must(err)
	defer client.Close()
	server, err := c.listener.AcceptTCP()
	c.must(err)
	defer server.Close()
	for range 3 {
		c.must(errors.Join(pass(client, server, 8), pass(server, client, 8)))
	}
	if count, err := Offloaded(c.home.fabric.Path(), c.home.wanted().Ports[0]); count != 0 || err != nil {
		t.Errorf("after three requests, %d connections are on the fast path: %v", count, err)
	}
	c.awaitShortcut("a busy connection", fastConn{client.(*net.TCPConn), server})
}

// The cache knows no MTUs. So a segment that is larger than those before it must meet the fabric's check.
func TestKernelFastPathKeepsPathMTUDiscovery(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		f, fabric := c.outbound(81), c.home.fabricNS()
		fabric.With(func(conn *nl.Conn) error { return conn.SetMTU(fabric.Link(defaultUplink).Index, 1280) })
		c.must(c.home.mesh.EmptyFastPath())
		c.awaitShortcut("a connection with small segments", f)
		c.must(pass(f.client, f.server, 1300))
		if counter(fabric, "Ip", "FragFails") == 0 {
			t.Error("the fabric has not told the task that its segment is too large")
		}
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
		last := c.open(1, ":40003")[0]
		c.remove("t1")
		c.apply()
		isReset(pass(last.client, last.client, 1))
		c.settled("without tasks")
	})
}

func TestKernelFastPathFollowsChanges(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		conns := c.open(0, ":0")
		for what, change := range map[string]func(){
			"a deleted device": func() {
				c.home.fabricNS().With(func(n *nl.Conn) error { return n.DelLink(overlay.VXLANName(ingressVNI)) })
			},
			"a restart, and the return path of a large cluster": func() { c.returnBy(probedReturnPath()) },
			"a restart":   func() { c.returnBy(ReturnByRoute) },
			"a lower MTU": func() { c.narrowed = 100 },
		} {
			change()
			c.apply()
			c.use(conns)
			c.awaitShortcut("after "+what+", a connection", conns[0])
		}

		for _, n := range c.nodes {
			n.mesh.cfg.FastPath = FastPath{}
		}
		c.returnBy(ReturnByRoute) // these daemons do not know where the programs are
		c.apply()
		const passes = 4 * requestsOfABurst // two packets, two fabrics
		if routed := c.routedOfABurst(conns[0]); routed < passes {
			t.Errorf("without the fast path, the fabrics see %d of %d packets", routed, passes)
		}
		c.settled("when it is off")
	})
}

// The host has no cache, so a new rule of its firewall meets the very next packet.
func TestKernelFastPathObeysTheHostsFirewall(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		f := c.open(0, ":0")[0]
		c.awaitShortcut("a connection", f)
		put(t, c.nodes[0].host.Path, forwardTable("ban", nft.L4Proto(unix.IPPROTO_TCP), nft.RejectTCP()))
		if err := pass(f.client, f.client, 1); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("got %v, want a reset", err)
		}
	})
}

func forwardTable(name string, rule ...nft.Part) nft.Table {
	return nft.Table{Family: nft.INet, Name: name, Chains: []nft.Chain{{
		Name: "forward", Base: baseChain("filter", unix.NF_INET_FORWARD, 0), Rules: []nft.Rule{nft.R(nft.INet, rule...)},
	}}}
}

func TestKernelFastPathYieldsToEncryption(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		conns := c.open(0, ":0")
		app := c.set.Networks["app"]
		app.Spec.Encrypted, app.Encrypted = true, true
		c.set.Networks["app"], c.set.Cluster.Encryption = app, model.Encryption{}.WithDefaults()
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

// vanish makes the outside end of a connection disappear without a packet, while the task has data for it.
func (c fastCluster) vanish(outside, task *net.TCPConn) {
	c.t.Helper()
	port := uint16(outside.LocalAddr().(*net.TCPAddr).Port)
	drop := nft.R(nft.INet, nft.L4Proto(unix.IPPROTO_TCP), nft.Dport.Is(port), nft.Drop())
	put(c.t, c.outside.Path, nft.Table{Family: nft.INet, Name: fmt.Sprint("vanished", port), Chains: []nft.Chain{{
		Name: "input", Base: baseChain("filter", unix.NF_INET_LOCAL_IN, 0), Rules: []nft.Rule{drop},
	}}})
	raw, err := task.SyscallConn()
	c.must(err)
	giveUpAtOnce := func(fd uintptr) { c.must(unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_USER_TIMEOUT, 1)) }
	c.must(raw.Control(giveUpAtOnce))
	if err := pass(task, task, 1); !errors.Is(err, syscall.ETIMEDOUT) {
		c.t.Fatalf("got %v, want the task to give up", err)
	}
}

// forgetVanished does what each node's agent does in a crowded fabric, and returns the number of deleted entries.
func (c fastCluster) forgetVanished(silentFor time.Duration) (sum int) {
	c.t.Helper()
	for _, n := range c.nodes {
		witnesses := []string{n.host.Path}
		if n == c.home {
			witnesses = append(witnesses, c.task.Path)
		}
		count, err := flowcache.ForgetVanished(n.fabric.Path(), witnesses, silentFor)
		c.must(err)
		sum += count
	}
	return sum
}

// idleAndVanished returns connections that are idle after a large answer. Two others have lost their outside end: they
// have three entries in the fabrics, and two on the hosts.
func (c fastCluster) idleAndVanished() (idle []fastConn) {
	c.t.Helper()
	idle = slices.Concat(c.open(0, ":0"), c.open(2, ":0"), []fastConn{c.outbound(81)})
	inbound, outbound := c.connect(c.outside, ":30000", c.nodes[0].under.String()+":8080", c.listener), c.outbound(82)
	for _, f := range append([]fastConn{inbound, outbound}, idle...) {
		c.routedOfABurst(f)
		c.must(exchange(f.server, f.client, 1<<20))
	}
	c.vanish(inbound.client, inbound.server)
	c.vanish(outbound.server, outbound.client)
	return idle
}

func hasVanished(f nl.Flow) bool { return f.Src.Port() == 30000 || f.Dst.Port() == 82 }

func TestKernelFastPathForgetsOnlyVanishedPeers(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		idle := c.idleAndVanished()
		for _, n := range c.nodes { // the hosts forget them after five minutes
			_, err := deleteFlows(n.host.Path, hasVanished)
			c.must(err)
		}
		if count := c.forgetVanished(time.Hour); count != 0 {
			t.Errorf("%d entries are deleted although they were used within an hour", count)
		}
		if count := c.forgetVanished(0); count != 3 {
			t.Errorf("%d entries are deleted, want 3", count)
		}
		c.use(idle)
	})
}

// Linux 7.3 keeps the entry of a reset connection like that of an idle connection, unless it can verify the reset.
func TestKernelFastPathForgetsResetConnections(t *testing.T) {
	overFastPaths(t, func(t *testing.T, c fastCluster) {
		idle := c.open(0, ":0")
		entry := c.nodes[0].under.String() + ":8080"
		byClient := c.connect(c.outside, ":30001", entry, c.listener)
		byTask := c.connect(c.outside, ":30002", entry, c.listener)
		outbound := c.outbound(82)
		for _, f := range []fastConn{byClient, byTask, outbound} {
			c.routedOfABurst(f)
			c.must(exchange(f.server, f.client, 1<<20))
		}
		c.reset(byClient.client, byClient.server)
		c.reset(byTask.server, byTask.client)
		c.reset(outbound.client, outbound.server)
		kept := func() (flows []nl.Flow) {
			for _, n := range c.nodes {
				n.fabricNS().With(func(conn *nl.Conn) error {
					return conn.EachFlow(func(f nl.Flow) {
						wasReset := f.Src.Port() == 30001 || f.Src.Port() == 30002 || f.Dst.Port() == 82
						if wasReset && f.Established {
							flows = append(flows, f)
						}
					})
				})
			}
			return flows
		}
		before := kept()
		if len(before) == 0 {
			t.Fatal("conntrack has verified all resets, so the sweeper has nothing to do")
		}
		t.Log("this kernel keeps a reset connection for", before[0].Left)
		c.forgetVanished(0)
		if left := kept(); len(left) > 0 {
			t.Errorf("the sweeper leaves %v", left)
		}
		c.use(idle)
	})
}

// reset returns when the other end of a connection has seen its reset.
func (c fastCluster) reset(from, to *net.TCPConn) {
	c.t.Helper()
	c.must(errors.Join(from.SetLinger(0), from.Close(), to.SetReadDeadline(time.Now().Add(patience))))
	if _, err := to.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		c.t.Fatalf("got %v, want a reset", err)
	}
}

// These are the two tests above with the kernel's own timeouts.
func TestKernelIdleConnectionsLast(t *testing.T) {
	if os.Getenv("SWARMNET_SKIPS_IDLE_TIME") == "" {
		t.Skip("long: the virtual machines of make test-full run it, because their clocks skip idle time")
	}
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newFastCluster(newCluster(t, 3))
		idle := c.idleAndVanished()
		halfClosed := c.open(1, ":0")
		for _, f := range halfClosed {
			c.must(f.client.CloseWrite())
		}
		for _, f := range c.open(1, ":30001") {
			c.must(errors.Join(f.client.SetLinger(0), f.client.Close()))
		}
		time.Sleep(45 * time.Second)
		for _, f := range halfClosed {
			c.must(pass(f.server, f.client, 1))
		}
		time.Sleep(10 * time.Minute)
		if crowded := c.crowdedAtTwiceItsEntries(); crowded != eagerFastPath().On() {
			t.Errorf("crowded: %v, with the fast path %s", crowded, eagerFastPath())
		}
		if eagerFastPath().On() {
			c.forgetVanished(flowcache.UnansweredFor)
		}
		c.use(idle)
		for _, n := range c.nodes {
			n.fabricNS().With(func(conn *nl.Conn) error {
				return conn.EachFlow(func(f nl.Flow) {
					if hasVanished(f) || f.Src.Port() == 30001 {
						t.Errorf("%s keeps %v after its end", n.id, f)
					}
				})
			})
		}
	})
}

// crowdedAtTwiceItsEntries lowers the limit of the whole machine for a moment, to just below twice the entries of the
// task's fabric.
func (c fastCluster) crowdedAtTwiceItsEntries() bool {
	c.t.Helper()
	if flowcache.Crowded(c.home.fabric.Path()) {
		c.t.Error("the fabric is crowded under the usual limit")
	}
	var entries, limit int
	c.home.fabricNS().With(func(conn *nl.Conn) error { entries, limit = conn.CountFlows(); return nil })
	setLimit := func(n int) {
		c.must(os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_max", []byte(strconv.Itoa(n)), 0))
	}
	setLimit(2*entries - 1)
	defer setLimit(limit)
	return flowcache.Crowded(c.home.fabric.Path())
}
