package lab

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/lab/loopdisk"
)

const underlayDevice = "eth0"

// initSpec has the arguments of a node's pid 1.
type initSpec struct {
	Dir    string
	Name   string
	Binary string
	Underlay
	NAT      bool   `json:",omitempty"` // the node is behind NAT
	Cloud    bool   `json:",omitempty"` // the node is in the cloud
	Disk     bool   `json:",omitempty"` // the node has a disk of its own
	Homes    []Home `json:",omitempty"`
	Unmapped bool   `json:",omitempty"` // see supervisorSpec
}

// nodeInit is pid 1 of a node. It reaps processes, runs commands for clients, and starts and stops the node's daemon.
type nodeInit struct {
	initSpec
	children *children
	disk     *loopdisk.Disk // nil unless Disk is set

	mu     sync.Mutex
	daemon daemonProcess
}

func initNode(spec initSpec) error {
	conn, err := await() // until the underlay link exists
	if err != nil {
		return err
	}
	n := &nodeInit{initSpec: spec, children: newChildren()}
	listener, err := n.setUp()
	if err := tell(conn, err); err != nil {
		return err
	}
	stop := make(chan struct{})
	defer close(stop)
	go n.children.run(stop)
	return serve(listener, n.handle)
}

func (n *nodeInit) setUp() (*net.UnixListener, error) {
	if err := privateMounts(); err != nil {
		return nil, err
	}
	if err := n.mounts(); err != nil {
		return nil, err
	}
	if n.Disk {
		if err := n.mountDisk(); err != nil {
			return nil, fmt.Errorf("cannot mount its disk: %w", err)
		}
	}
	if err := unix.Sethostname([]byte(n.Name)); err != nil {
		return nil, fmt.Errorf("cannot set the hostname: %w", err)
	}
	// Allow ping for the only user of the node's user namespace.
	os.WriteFile("/proc/sys/net/ipv4/ping_group_range", []byte("0 0"), 0) //nolint:errcheck // optional
	if err := n.setUpLinks(); err != nil {
		return nil, err
	}
	return listen(nodeSocket(n.Dir, n.Name))
}

func (n *nodeInit) setUpLinks() error {
	links, err := openLinks()
	if err != nil {
		return err
	}
	defer links.close()
	for _, dev := range []string{"lo", underlayDevice} {
		if err := links.up(dev); err != nil {
			return err
		}
	}
	if n.Cloud {
		return links.useGateway(netip.PrefixFrom(CloudAddr(n.Name), 32), cloudGateway)
	}
	if n.NAT {
		return links.useGateway(netip.PrefixFrom(PrivateAddr(n.Name), gatewayPrefix.Bits()), gatewayPrefix.Addr())
	}
	if home, addr := homeOf(n.Homes, n.Name); home != "" {
		return links.useGateway(netip.PrefixFrom(addr, routerPrefix.Bits()), routerPrefix.Addr())
	}
	for _, p := range n.prefixes(n.Name) {
		if err := links.addAddr(underlayDevice, p); err != nil {
			return err
		}
	}
	return nil
}

// segmentUnderlay disables segmentation offload, so that every packet leaves the node with its real size. A larger
// packet that is segmented later could pass a link with a smaller MTU.
func segmentUnderlay() error {
	links, err := openLinks()
	if err != nil {
		return err
	}
	defer links.close()
	return links.segment(underlayDevice, 1)
}

// signalAll sends a signal to all other processes of the node.
func signalAll(sig syscall.Signal) error {
	if os.Getpid() != 1 { // in any other pid namespace, it would reach the processes of the machine
		return errors.New("this process is not the pid 1 of a node")
	}
	if err := syscall.Kill(-1, sig); !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

func (n *nodeInit) handle(c channel) {
	var q request
	files, err := c.receive(&q)
	if err != nil {
		return
	}
	defer closeAll(files)
	switch q.Op {
	case "exec":
		n.exec(c, q, files)
		return
	case "daemon-start":
		err = n.startDaemon(cmp.Or(q.Binary, n.Binary), q.Args)
	case "daemon-stop":
		err = n.stopDaemon(q.Signal)
	case "daemon-favour":
		n.favourDaemon()
	case "neighbours":
		err = n.addNeighbours(q.Args)
	case "daemon-status":
	case "signal-all":
		err = signalAll(q.Signal)
	case "disk-sync":
		err = n.syncDisk()
	case "disk-cut":
		err = n.cutDisk()
	case "segment":
		err = segmentUnderlay()
	default:
		err = fmt.Errorf("%q is not a request that this node knows", q.Op)
	}
	r := reply{Daemon: n.daemonStatus()}
	if err != nil {
		r.Err = err.Error()
	}
	if err := c.send(r); err != nil {
		fmt.Fprintf(os.Stderr, "%s: the answer is lost: %v\n", q.Op, err)
	}
}

// exec runs a command with the client's file descriptors. If the client's connection closes, the process group of the
// command is killed.
func (n *nodeInit) exec(c channel, q request, files []*os.File) {
	fail := func(code int, err error) {
		c.send(reply{Err: err.Error(), Code: code}) //nolint:errcheck // the client may have gone
	}
	if len(files) != 3 || len(q.Argv) == 0 {
		fail(125, errors.New("exec wants a command and three descriptors"))
		return
	}
	dir := q.Dir
	if st, err := os.Stat(dir); err != nil || !st.IsDir() {
		dir = "/"
	}
	path, err := lookPath(q.Argv[0], dir, q.Env)
	if err != nil {
		code := 127
		if errors.Is(err, os.ErrPermission) {
			code = 126
		}
		fail(code, err)
		return
	}
	pid, done, err := n.children.start(path, q.Argv, &syscall.ProcAttr{
		Dir: dir, Env: q.Env,
		Files: []uintptr{files[0].Fd(), files[1].Fd(), files[2].Fd()},
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		fail(126, fmt.Errorf("%s: %w", q.Argv[0], err))
		return
	}
	closeAll(files)
	if err := c.send(reply{PID: pid}); err != nil {
		n.children.signal(pid, syscall.SIGKILL, true) //nolint:errcheck // it may have ended already
	}
	go n.forwardSignals(c, pid)
	status := <-done
	c.send(reply{Exited: true, Code: exitCode(status)}) //nolint:errcheck // the client may have gone
}

// forwardSignals returns when the connection closes.
func (n *nodeInit) forwardSignals(c channel, pid int) {
	for {
		var q request
		files, err := c.receive(&q)
		closeAll(files)
		if err != nil {
			n.children.signal(pid, syscall.SIGKILL, true) //nolint:errcheck // it may have ended already
			return
		}
		n.children.signal(pid, q.Signal, true) //nolint:errcheck // it may have ended already
	}
}

// lookPath finds a command like the shell, in the caller's working directory and the PATH of its environment.
func lookPath(name, workDir string, env []string) (string, error) {
	check := func(path string) error {
		if !filepath.IsAbs(path) {
			path = filepath.Join(workDir, path)
		}
		st, err := os.Stat(path)
		switch {
		case err != nil:
			return err
		case st.IsDir() || st.Mode()&0o111 == 0:
			return fmt.Errorf("%s: %w", path, os.ErrPermission)
		}
		return nil
	}
	if filepath.Base(name) != name {
		return name, check(name)
	}
	for _, dir := range filepath.SplitList(getenv(env, "PATH")) {
		if p := filepath.Join(dir, name); check(p) == nil {
			return p, nil
		}
	}
	if strings.Contains(name, " ") {
		return "", fmt.Errorf("%q: %w: give a command line without quotes, or to `sh -c`", name, os.ErrNotExist)
	}
	return "", fmt.Errorf("%s: %w: it is not in PATH", name, os.ErrNotExist)
}
