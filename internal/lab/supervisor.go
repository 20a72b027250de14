package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sort"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/lab/wireline"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// Names of the hidden commands that start the lab's own processes.
const (
	supervisorCommand = "lab-supervisor"
	initCommand       = "lab-init"
)

// Main runs the lab's own processes: the supervisor and the pid 1 of each node. ours is false for any other command
// line.
func Main(args []string) (code int, ours bool) {
	if len(args) != 2 {
		return 0, false
	}
	var err error
	switch args[0] {
	case supervisorCommand:
		err = decodeAnd(args[1], supervise)
	case initCommand:
		err = decodeAnd(args[1], initNode)
	default:
		return 0, false
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", args[0], err)
		return 1, true
	}
	return 0, true
}

func decodeAnd[T any](arg string, run func(T) error) error {
	var v T
	if err := json.Unmarshal([]byte(arg), &v); err != nil {
		return fmt.Errorf("an inner command of `swarmnet lab` (%w)", err)
	}
	return run(v)
}

type supervisorSpec struct {
	Dir    string
	Binary string
	Underlay
	NAT      []string `json:",omitempty"`
	Cloud    bool     `json:",omitempty"`
	Disks    bool     `json:",omitempty"`
	Homes    []Home   `json:",omitempty"`
	Unmapped bool     `json:",omitempty"` // the lab's user namespace has no users: see userns.Unmapped
}

const bridge = "br0"

// supervisor is pid 1 of a lab.
type supervisor struct {
	supervisorSpec
	children *children
	links    *links
	listener *net.UnixListener

	mu       sync.Mutex
	nodes    map[string]*node
	routers  map[string]*router
	lines    map[string]*wireline.Line
	cutPairs []pair
}

// node is a machine of the lab, which may be off.
type node struct {
	pid     int // its pid 1; 0: it is off
	gone    chan struct{}
	cut     bool
	gateway *netns.Handle // nil unless it is behind NAT
}

// syncFD is the file descriptor for the handshake between a lab process and its parent.
const syncFD = 3

// await tells the parent that this process has started, and waits for its reply. If the parent ends, the connection
// closes.
func await() (net.Conn, error) {
	f := os.NewFile(syncFD, "sync")
	if f == nil {
		return nil, errors.New("an inner command of `swarmnet lab`")
	}
	defer f.Close()
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, fmt.Errorf("an inner command of `swarmnet lab` (%w)", err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		conn.Close()
		return nil, fmt.Errorf("the parent gave up: %w", err)
	}
	return conn, nil
}

// tell reports the result of the start to the parent.
func tell(conn net.Conn, err error) error {
	msg := "ok"
	if err != nil {
		msg = err.Error()
	}
	_, werr := conn.Write([]byte(msg))
	return errors.Join(err, werr, conn.Close())
}

// closeInherited closes the file descriptors that were inherited from the caller, except for the standard ones and
// syncFD. A lab survives its caller, which may hold a lock on a file or wait for the end of a pipe. Descriptors of
// the Go runtime are closed on exec, so they are not inherited.
func closeInherited() error {
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return err
	}
	for _, e := range entries {
		fd, err := strconv.Atoi(e.Name())
		if err != nil || fd <= syncFD {
			continue
		}
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
			unix.Close(fd) //nolint:errcheck // it was open a moment ago
		}
	}
	return nil
}

func supervise(spec supervisorSpec) error {
	if err := closeInherited(); err != nil {
		return err
	}
	conn, err := await() // until the record has this process, because Down could not stop a lab without a record
	if err != nil {
		return err
	}
	s := &supervisor{supervisorSpec: spec, children: newChildren(), nodes: map[string]*node{}}
	s.listener, err = s.setUp()
	if err := tell(conn, err); err != nil {
		return err
	}
	stop := make(chan struct{})
	defer close(stop)
	go s.children.run(stop)
	return serve(s.listener, s.handle)
}

func (s *supervisor) setUp() (*net.UnixListener, error) {
	if err := privateMounts(); err != nil {
		return nil, err
	}
	var err error
	if s.links, err = openLinks(); err != nil {
		return nil, err
	}
	if err := s.links.probeVXLAN(); err != nil {
		return nil, err
	}
	if err := s.links.createBridge(bridge); err != nil {
		return nil, err
	}
	// The switch itself is not a host on the underlay: it has no addresses.
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/"+bridge+"/disable_ipv6", []byte("1"), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if err := s.links.up(bridge); err != nil {
		return nil, err
	}
	s.routers = map[string]*router{}
	s.lines = map[string]*wireline.Line{}
	for i, h := range s.Homes {
		if err := s.createHome(homeName(i), h); err != nil {
			return nil, fmt.Errorf("the router of %s: %w", homeName(i), err)
		}
	}
	return listen(supervisorSocket(s.Dir))
}

// serve calls handle for each connection, in a goroutine that ends with the connection.
func serve(l *net.UnixListener, handle func(channel)) error {
	for {
		conn, err := l.AcceptUnix()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			handle(channel{conn})
		}()
	}
}

func (s *supervisor) handle(c channel) {
	var q request
	files, err := c.receive(&q)
	closeAll(files)
	if err != nil {
		return
	}
	if q.Op == "hold" {
		s.hold(c)
		return
	}
	r := reply{}
	if err := s.do(q, &r); err != nil {
		r.Err = err.Error()
	}
	if err := c.send(r); err != nil {
		fmt.Fprintf(os.Stderr, "%s: the answer is lost: %v\n", q.Op, err)
	}
}

// hold ends the lab when the connection of its creator closes.
func (s *supervisor) hold(c channel) {
	if err := c.send(reply{}); err == nil {
		c.conn.Read(make([]byte, 1)) //nolint:errcheck // only the end of the connection matters
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, n := range s.nodes {
		if n.on() {
			s.kill(name, n) //nolint:errcheck // the kernel kills the rest when this process ends
		}
	}
	if err := errors.Join(removeAllCgroups(cgroup.Own(), s.Dir), os.RemoveAll(s.Dir)); err != nil {
		fmt.Fprintf(os.Stderr, "cannot remove the lab's files: %v\n", err)
	}
	s.listener.Close() // ends serve, and with it this process and all others
}

func (s *supervisor) do(q request, r *reply) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.Op == "status" {
		r.Nodes = s.status()
		return nil
	}
	if router := s.routers[q.Node]; router != nil {
		return s.doAtHome(q, router)
	}
	if _, err := nodeIndex(q.Node); err != nil {
		return err
	}
	n := s.nodes[q.Node]
	if n == nil && q.Op != "boot" {
		return fmt.Errorf("there is no node %s: `swarmnet lab status` lists them", q.Node)
	}
	switch q.Op {
	case "boot":
		return s.boot(q.Node)
	case "kill":
		return s.kill(q.Node, n)
	case "cut":
		return s.connect(q.Node, n, false)
	case "heal":
		return errors.Join(s.connect(q.Node, n, true), s.healPairsOf(q.Node))
	case "cut-pair", "heal-pair":
		return s.connectPair(q.Node, q.Peer, q.Op == "heal-pair")
	case "no-flood":
		return s.links.stopFlooding(q.Node)
	case "slow":
		return s.slow(q.Node, q.Line)
	case "narrow":
		if !n.on() {
			return fmt.Errorf("%s is off: `swarmnet lab start %s` boots it", q.Node, q.Node)
		}
		return s.links.setMTU(q.Node, q.MTU)
	}
	return fmt.Errorf("%q is not a request that this lab knows: was it started by another version?", q.Op)
}

func (s *supervisor) status() []NodeStatus {
	out := []NodeStatus{}
	for name, n := range s.nodes {
		out = append(out, NodeStatus{
			Name: name, On: n.on(), Cut: n.cut, CutFrom: s.cutFrom(name), Disk: s.hasDisk(name),
		})
	}
	sort.Slice(out, func(i, j int) bool {
		a, _ := nodeIndex(out[i].Name)
		b, _ := nodeIndex(out[j].Name)
		return a < b
	})
	return out
}

func (n *node) on() bool {
	if n.pid == 0 {
		return false
	}
	select {
	case <-n.gone:
		return false
	default:
		return true
	}
}

// kill simulates a power failure: it kills the node's pid 1, and the kernel then kills all other processes.
func (s *supervisor) kill(name string, n *node) error {
	if !n.on() {
		return fmt.Errorf("%s is off already", name)
	}
	// The node leaves the switch first, because the kernel sends a FIN or RST for each socket of a killed process.
	unplugged := s.links.setMaster(name, "")
	var diskErr error
	if s.hasDisk(name) {
		_, diskErr = ask(nodeSocket(s.Dir, name), request{Op: "disk-cut"}, startTimeout)
	}
	if err := s.children.signal(n.pid, syscall.SIGKILL, false); err != nil && !errors.Is(err, syscall.ESRCH) {
		return err
	}
	select {
	case <-n.gone:
	case <-time.After(startTimeout):
		return fmt.Errorf("%s does not die: one of its processes is stuck in the kernel", name)
	}
	n.pid = 0
	// The link goes at once, because the kernel deletes the namespace with a delay.
	return errors.Join(unplugged, diskErr, s.unplug(name, n), removeCgroups(cgroup.Own(), s.Dir, name))
}

// connect adds a node's port to the underlay switch or removes it. The node's interface keeps its carrier, so the
// node gets no event.
func (s *supervisor) connect(name string, n *node, join bool) error {
	n.cut = !join
	if !n.on() {
		return nil // applied at its next boot
	}
	master := ""
	if join {
		master = s.portOf(name)
	}
	return s.links.setMaster(name, master)
}

func (s *supervisor) boot(name string) error {
	n := s.nodes[name]
	if n == nil {
		n = &node{}
	}
	if n.on() {
		return fmt.Errorf("%s is on already", name)
	}
	if err := os.MkdirAll(filepath.Join(nodeDir(s.Dir, name), "data"), 0o700); err != nil {
		return err
	}
	if err := s.unplug(name, n); err != nil { // left over if the node ended by itself
		return err
	}
	if err := s.bootProcess(name, n); err != nil {
		return fmt.Errorf("%s does not boot: %w", name, err)
	}
	s.nodes[name] = n
	return nil
}
