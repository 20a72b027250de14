package kernel

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	policykernel "github.com/swarmnet/swarmnet/overlay/policy/kernel"
)

// withAndWithoutCache runs a test with each balancer, with the fast path off and on. A kernel that refuses the fast
// path runs both, too, as its daemons would.
func withAndWithoutCache(t *testing.T, test func(t *testing.T, newWorld func(t *testing.T, seed uint64) *world)) {
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		for name, fast := range map[string]FastPath{"off": {}, "on": eagerFastPath()} {
			t.Run(name, func(t *testing.T) {
				test(t, func(t *testing.T, seed uint64) *world { return newWorld(newCluster(t, 3), fast, seed) })
			})
		}
	})
}

// Connections, updates, egress policies, reused ports and faults follow each other at random. Clients and tasks must
// see the same with and without the cache, except as mayReach says.
func TestKernelFlowCacheChangesNothing(t *testing.T) {
	count, steps := 3, 60
	if testenv.Quick() {
		count, steps = 1, 25
	}
	withAndWithoutCache(t, func(t *testing.T, newWorld func(*testing.T, uint64) *world) {
		for _, seed := range seeds.Take(t, count) {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				w := newWorld(t, seed)
				actions := []func(){
					w.enter, w.enter, w.enter, w.leave, w.leave, w.hairpin, w.end, w.end, w.reconnect, w.reconnect,
					w.addTask, w.drainTask, w.removeTask, w.restrict, w.restrict, w.fault, w.fault,
				}
				for range steps {
					w.talk() // so each action meets a full cache
					actions[w.IntN(len(actions))]()
				}
				w.talk()
				w.checkChecksums()
			})
		}
	})
}

// This is the difference that keeps the fast path from being the default. Conntrack cannot verify the reset of a cached
// connection, and so keeps its entry: for ten seconds, or on Linux 7.3 like that of an idle connection. If the client
// reuses its port meanwhile, nftables leads it to the former task, and IPVS drops its first SYN.
func TestKernelFlowCacheAfterAClientsReset(t *testing.T) {
	withAndWithoutCache(t, func(t *testing.T, newWorld func(*testing.T, uint64) *world) {
		const clients = 4
		w := newWorld(t, 0)
		for i := range clients {
			w.enterBy(door{entry: w.nodes[i%2], port: 40000 + i})
		}
		former := w.tasks[0]
		w.addTask()
		w.drain(former)
		w.talk()
		toFormer, repeated := 0, 0
		for _, old := range slices.Clone(w.open) {
			w.reset(old, old.client, old.server)
			fresh := w.enterBy(old.door)
			if fresh.task == former {
				toFormer++
			}
			if retransmissions(t, fresh.client) > 0 {
				repeated++
			}
		}
		t.Logf("of %d clients, %d reach the draining task and %d repeat their SYN", clients, toFormer, repeated)
		if !w.cached && toFormer > 0 {
			t.Error("without the cache, no client may reach the draining task")
		}
		w.talk()
	})
}

func retransmissions(t *testing.T, c *net.TCPConn) uint32 {
	var info *unix.TCPInfo
	raw, err := c.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.SOL_TCP, unix.TCP_INFO) })
	}
	if err != nil {
		t.Fatal(err)
	}
	return info.Total_retrans
}

// world is a cluster with one service, and the model of what its clients and tasks may see.
type world struct {
	*cluster
	*rand.Rand
	cached   bool
	guards   map[*testNode]*policykernel.Guard
	made     int
	tasks    []*worldTask
	open     []*worldConn
	accepted chan *worldConn
	// lingering has the task to which a door may still lead, because its last connection was reset.
	lingering map[door]*worldTask
	// abandoned doors stay unused, because a removed task still has its end of their last connection.
	abandoned map[door]bool
	// timeWait has the ports of the outside host for which a task may have a socket in TIME_WAIT.
	timeWait map[int]bool
}

// Tasks may always connect to the first port of the outside host, and to the second one unless they are restricted.
const allowedPort, restrictedPort = 81, 82

type worldTask struct {
	id                   model.TaskID
	node                 *testNode
	ns                   *kerneltest.NS
	draining, restricted bool
}

// door is the way by which the outside host reaches the published port.
type door struct {
	entry *testNode
	port  int
}

type worldConn struct {
	fastConn
	door       door       // zero if a task is the client
	caller     *worldTask // nil if the outside host is the client
	task       *worldTask // nil if the outside host is the server
	restricted bool       // a restriction of the caller forbids it
}

func newWorld(c *cluster, fast FastPath, seed uint64) *world {
	w := &world{
		cluster: c, Rand: rand.New(rand.NewPCG(seed, 0)), cached: fast.On(), guards: map[*testNode]*policykernel.Guard{},
		accepted: make(chan *worldConn, 1), lingering: map[door]*worldTask{}, abandoned: map[door]bool{},
		timeWait: map[int]bool{},
	}
	for _, n := range c.nodes {
		n.mesh.cfg.FastPath = fast
		w.guards[n] = policykernel.NewGuard(n.fabric.Path(), c.t.TempDir(), n.mesh.cfg.Clocks)
		w.guards[n].Changed = func() error { return n.mesh.EmptyFastPath() } // a restart replaces n.mesh
	}
	c.service("web", "10.0.1.200", web(model.PublishIngress)...)
	w.serve(c.outside, allowedPort, nil)
	w.serve(c.outside, restrictedPort, nil)
	w.addTask()
	return w
}

func (w *world) serve(ns *kerneltest.NS, port int, task *worldTask) {
	l := w.listen(ns, port)
	go func() {
		for server, err := l.AcceptTCP(); err == nil; server, err = l.AcceptTCP() {
			w.accepted <- &worldConn{fastConn: fastConn{server: server}, task: task}
		}
	}()
}

func oneOf[T any](w *world, list []T) T { return list[w.IntN(len(list))] }

func (w *world) connect(ns *kerneltest.NS, from, to string) *worldConn {
	w.t.Helper()
	client, err := dial(ns, "tcp", from, to)
	w.must(err)
	select {
	case c := <-w.accepted:
		c.client = client.(*net.TCPConn)
		w.t.Cleanup(func() { c.client.Close(); c.server.Close() })
		w.open = append(w.open, c)
		return c
	case <-time.After(patience):
		w.t.Fatalf("nobody accepts the connection from %s to %s", from, to)
		return nil
	}
}

func (w *world) enter() {
	d := door{oneOf(w, w.nodes), 40000 + w.IntN(4)}
	if !w.abandoned[d] && !slices.ContainsFunc(w.open, func(c *worldConn) bool { return c.door == d }) {
		w.enterBy(d)
	}
}

func (w *world) enterBy(d door) *worldConn {
	w.t.Helper()
	w.t.Logf("enter by %s from port %d", d.entry.id, d.port)
	c := w.connect(w.outside, fmt.Sprint(":", d.port), d.entry.under.String()+":8080")
	c.door = d
	if !w.mayReach(d, c.task) {
		w.t.Fatalf("the connection reaches %s, which drains or is gone", c.task.id)
	}
	if seen := addrPort(c.server.RemoteAddr().String()).Addr().Unmap(); seen.String() != outsideAddr {
		w.t.Fatalf("%s sees the client as %s", c.task.id, seen)
	}
	delete(w.lingering, d)
	return c
}

// mayReach reports whether a new connection may lead to a task. See reset for the draining ones.
func (w *world) mayReach(d door, task *worldTask) bool {
	return slices.Contains(w.tasks, task) && (!task.draining || w.lingering[d] == task)
}

func (w *world) leave() {
	caller, port := oneOf(w, w.tasks), oneOf(w, []int{allowedPort, restrictedPort, restrictedPort})
	w.t.Logf("%s connects to port %d outside", caller.id, port)
	to := fmt.Sprint(outsideAddr, ":", port)
	if caller.restricted && port == restrictedPort {
		refused(w.t, caller.ns, "tcp", to)
		return
	}
	c := w.connect(caller.ns, ":0", to)
	c.caller, c.restricted = caller, port == restrictedPort
}

func (w *world) hairpin() {
	caller := oneOf(w, w.tasks)
	w.t.Logf("%s connects to the port on its own node", caller.id)
	c := w.connect(caller.ns, ":0", caller.node.under.String()+":8080")
	c.caller = caller
	if !w.mayReach(door{}, c.task) {
		w.t.Fatalf("the connection reaches %s, which drains or is gone", c.task.id)
	}
}

// exchange sends random bytes, and compares them at the other end.
func exchange(from, to net.Conn, size int) error {
	var seed [32]byte
	seed[0], seed[1] = byte(size), byte(size>>8)
	sent, got := make([]byte, size), make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(sent)
	deadline := time.Now().Add(patience)
	err := errors.Join(from.SetWriteDeadline(deadline), to.SetReadDeadline(deadline))
	written := make(chan error, 1)
	go func() { _, err := from.Write(sent); written <- err }()
	_, unread := io.ReadFull(to, got)
	if err = errors.Join(err, unread, <-written); err == nil && !bytes.Equal(sent, got) {
		err = errors.New("the data has changed")
	}
	return err
}

// talk uses all connections at once, and so on several CPUs.
func (w *world) talk() {
	w.t.Helper()
	var talks sync.WaitGroup
	for _, c := range w.open {
		sizes := []int{1, 1 + w.IntN(1500), 1 + w.IntN(60000), 8, 8}
		talks.Go(func() {
			for _, size := range sizes {
				err := errors.Join(exchange(c.client, c.server, size), exchange(c.server, c.client, size))
				if err != nil {
					w.t.Errorf("%d bytes from %s to %s: %v", size, c.client.LocalAddr(), c.client.RemoteAddr(), err)
					return
				}
			}
		})
	}
	talks.Wait()
	if w.t.Failed() {
		w.t.FailNow()
	}
}

func (w *world) sees(c *net.TCPConn, want error) {
	w.t.Helper()
	w.must(c.SetReadDeadline(time.Now().Add(patience)))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, want) {
		w.t.Fatalf("%s sees %v, want %v", c.LocalAddr(), err, want)
	}
}

func (w *world) forget(c *worldConn) {
	c.client.Close()
	c.server.Close()
	w.open = slices.DeleteFunc(w.open, func(other *worldConn) bool { return other == c })
}

// reset resets a connection from one end. Conntrack keeps the entry for ten seconds after a reset by the task. With the
// cache, it also does so after a reset by the client.
func (w *world) reset(c *worldConn, from, to *net.TCPConn) {
	w.t.Helper()
	w.must(errors.Join(from.SetLinger(0), from.Close()))
	w.sees(to, syscall.ECONNRESET)
	if from == c.server || w.cached {
		w.lingering[c.door] = c.task
	}
	w.forget(c)
}

func (w *world) end() {
	if len(w.open) > 0 {
		w.endOne(oneOf(w, w.open))
	}
}

func (w *world) endOne(c *worldConn) {
	first, second := c.client, c.server
	if w.IntN(2) == 0 {
		first, second = second, first
	}
	orderly := w.IntN(3) > 0
	w.t.Logf("%s ends its connection to %s, orderly: %v", first.LocalAddr(), first.RemoteAddr(), orderly)
	if !orderly {
		w.reset(c, first, second)
		return
	}
	if first == c.server {
		w.timeWait[c.door.port] = true
	}
	w.must(first.CloseWrite())
	w.sees(second, io.EOF)
	w.must(errors.Join(exchange(second, first, 30000), second.CloseWrite()))
	w.sees(first, io.EOF)
	w.awaitClosed(second)
	w.forget(c)
}

// awaitClosed waits for the last ACK of a connection.
func (w *world) awaitClosed(c *net.TCPConn) {
	raw, err := c.SyscallConn()
	w.must(err)
	for state, end := uint8(0), time.Now().Add(patience); state != unix.BPF_TCP_CLOSE; {
		if time.Now().After(end) {
			w.t.Fatalf("%s stays in state %d", c.LocalAddr(), state)
		}
		w.must(raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.SOL_TCP, unix.TCP_INFO)
			w.must(err)
			state = info.State
		}))
	}
}

// reconnect ends a connection of the outside host, and reuses its port at once. Its task may have begun to drain.
func (w *world) reconnect() {
	i := slices.IndexFunc(w.open, func(c *worldConn) bool { return c.caller == nil })
	if i < 0 {
		return
	}
	c := w.open[i]
	if w.IntN(2) == 0 {
		w.drain(c.task)
		w.talk()
	}
	w.endOne(c)
	w.enterBy(c.door)
}

func (w *world) addTask() {
	w.made++
	on := w.IntN(len(w.nodes))
	task := &worldTask{id: model.TaskID(fmt.Sprint("t", w.made)), node: w.nodes[on]}
	w.t.Logf("add %s on %s", task.id, task.node.id)
	task.ns = w.task("web", task.id, on, "app", fmt.Sprint("10.0.1.", 10+w.made))
	w.serve(task.ns, 80, task)
	w.tasks = append(w.tasks, task)
}

func (w *world) drainTask() { w.drain(oneOf(w, w.tasks)) }

// drain drains a task. Another task always serves.
func (w *world) drain(task *worldTask) {
	if !slices.ContainsFunc(w.tasks, func(other *worldTask) bool { return other != task && !other.draining }) {
		w.addTask()
	}
	w.t.Logf("drain %s", task.id)
	task.draining = true
	w.desire(task.id, model.DesireDraining)
	w.apply()
}

// removeTask gives up a task that still has its sockets. The next packet of each outside client must bring a reset.
func (w *world) removeTask() {
	task := oneOf(w, w.tasks)
	w.drain(task)
	for _, c := range slices.Clone(w.open) {
		fromAnotherTask := c.caller != nil && c.task == task
		if c.caller == task || fromAnotherTask {
			w.reset(c, c.client, c.server)
		}
	}
	w.talk()
	w.t.Logf("remove %s", task.id)
	w.tasks = slices.DeleteFunc(w.tasks, func(other *worldTask) bool { return other == task })
	w.remove(task.id)
	w.apply()
	for _, c := range slices.Clone(w.open) {
		switch {
		case c.task != task:
		case w.timeWait[c.door.port]: // such a socket answers with an ACK instead
			w.abandon(c)
		default:
			w.cut(c)
		}
	}
}

// cut expects that the client's next packet is refused. The server does not hear of it.
func (w *world) cut(c *worldConn) {
	w.t.Helper()
	if _, err := c.client.Write([]byte{0}); !errors.Is(err, syscall.ECONNRESET) { // a delayed ACK may have been first
		w.must(err)
		w.sees(c.client, syscall.ECONNRESET)
	}
	w.abandon(c)
}

func (w *world) abandon(c *worldConn) {
	w.open = slices.DeleteFunc(w.open, func(other *worldConn) bool { return other == c })
	w.abandoned[c.door] = true
}

// restrict adds or removes the egress policy of a task. It must apply to the very next packet.
func (w *world) restrict() {
	task := oneOf(w, w.tasks)
	task.restricted = !task.restricted
	w.t.Logf("%s is restricted: %v", task.id, task.restricted)
	eth0 := overlay.Interface{VNI: appVNI, MAC: w.set.Endpoints[model.EndpointID(task.id)].MAC}
	sandbox := overlay.Sandbox{Name: string(task.id), Interfaces: []overlay.Interface{eth0}}
	if task.restricted {
		sandbox.AllowTo = []string{fmt.Sprint(outsideAddr, ":", allowedPort), task.node.under.String()}
	}
	w.must(w.guards[task.node].Restrict(w.t.Context(), sandbox))
	for _, c := range slices.Clone(w.open) {
		if c.caller == task && c.restricted {
			w.cut(c)
		}
	}
}

// fault does something that no connection may notice.
func (w *world) fault() {
	n := oneOf(w, w.nodes)
	switch w.IntN(6) {
	case 0:
		w.t.Log("restart the daemons")
		w.returnBy(oneOf(w, []ReturnPath{ReturnByRoute, probedReturnPath()}))
	case 1:
		w.t.Logf("delete the ingress network's VXLAN device on %s", n.id)
		n.fabricNS().With(func(c *nl.Conn) error { return c.DelLink(overlay.VXLANName(ingressVNI)) })
	case 2:
		name := oneOf(w, []string{"uplink", overlay.BridgeName(appVNI), overlay.BridgeName(ingressVNI)})
		w.t.Logf("remove the programs from %s on %s", name, n.id)
		n.fabricNS().With(func(c *nl.Conn) error {
			link, exists, err := c.Link(name) // a node without tasks has no bridge for their network
			if exists {
				err = c.RemovePrograms(link.Index, "swarmnet_flow_cache")
			}
			return err
		})
		w.talk()
	case 3:
		w.narrowed = w.IntN(3) * 100
		w.t.Logf("lower the MTU by %d", w.narrowed)
	default:
		ns := oneOf(w, []*kerneltest.NS{w.outside, n.host, oneOf(w, w.tasks).ns})
		w.t.Logf("compute checksums in software in %s", ns.Path)
		ns.Do(withoutChecksumOffload)
	}
	w.apply()
}

// withoutChecksumOffload makes eth0 send real checksums. Otherwise no receiver behind a veth verifies them.
func withoutChecksumOffload() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	request := struct { // struct ifreq, with a struct ethtool_value
		name  [unix.IFNAMSIZ]byte
		value *[2]uint32
		_     [16]byte
	}{value: &[2]uint32{unix.ETHTOOL_STXCSUM, 0}}
	copy(request.name[:], "eth0")
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request)))
	if errno != 0 {
		return errno
	}
	return nil
}

func (w *world) checkChecksums() {
	ends := []*kerneltest.NS{w.outside}
	for _, task := range w.tasks {
		ends = append(ends, task.ns)
	}
	for _, ns := range ends {
		if wrong := counter(ns, "Tcp", "InCsumErrors"); wrong > 0 {
			w.t.Errorf("%s has received %d segments with a wrong checksum", ns.Path, wrong)
		}
	}
}
