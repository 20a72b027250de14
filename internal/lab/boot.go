package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/model"
)

// nodeFlags are the namespaces of a node. Its user namespace is that of the lab, which therefore owns all of them.
const nodeFlags = unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC

// bootProcess starts the pid 1 of a node, connects the node to the switch, and waits until pid 1 accepts requests.
func (s *supervisor) bootProcess(name string, n *node) error {
	arg, err := json.Marshal(initSpec{
		Dir: s.Dir, Name: name, Binary: s.Binary, Underlay: s.Underlay, NAT: behindNAT(s.NAT, name), Unmapped: s.Unmapped,
		Homes: s.Homes, Cloud: s.inCloud(name), Disk: s.hasDisk(name),
	})
	if err != nil {
		return err
	}
	parent, child, err := syncPair()
	if err != nil {
		return err
	}
	defer parent.Close()
	defer child.Close()
	log, err := os.OpenFile(filepath.Join(nodeDir(s.Dir, name), "init.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	null, err := os.Open(os.DevNull)
	if err != nil {
		return err
	}
	defer null.Close()
	pid, done, err := s.children.start(s.Binary, []string{s.Binary, initCommand, string(arg)}, &syscall.ProcAttr{
		Dir:   "/",
		Env:   os.Environ(),
		Files: []uintptr{null.Fd(), log.Fd(), log.Fd(), child.Fd()},
		Sys:   &syscall.SysProcAttr{Cloneflags: nodeFlags, Setsid: true},
	})
	if err != nil {
		return fmt.Errorf("cannot start it in namespaces of its own: %w", err)
	}
	child.Close()
	gone := make(chan struct{})
	go func() { <-done; close(gone) }() // returns when the node ends
	if err := s.plug(name, n, pid, parent); err != nil {
		s.children.signal(pid, syscall.SIGKILL, false) //nolint:errcheck // it may have ended already
		return errors.Join(err, s.unplug(name, n))
	}
	n.pid, n.gone = pid, gone
	return nil
}

func (s *supervisor) plug(name string, n *node, pid int, sync net.Conn) error {
	ns, err := netns.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return err
	}
	defer ns.Close()
	if s.inCloud(name) || behindNAT(s.NAT, name) {
		n.gateway, err = s.links.createGateway(name, ns, s.inCloud(name))
	} else {
		err = s.links.createVeth(name, underlayDevice, underlayMAC(name), ns)
	}
	if err != nil {
		return err
	}
	if err := s.links.up(name); err != nil {
		return err
	}
	if !n.cut {
		if err := s.links.setMaster(name, s.portOf(name)); err != nil {
			return err
		}
	}
	return handshake(sync, startTimeout)
}

// unplug removes a node's link and its gateway.
func (s *supervisor) unplug(name string, n *node) error {
	if n.gateway != nil {
		defer n.gateway.Close()
		n.gateway = nil
	}
	return s.links.remove(name)
}

// underlayMAC returns the MAC address of a node. Like that of a real machine, it stays the same after a reboot, so
// the neighbour entries of other nodes remain valid.
func underlayMAC(name string) model.MAC {
	a := Addr(name).As4()
	return model.MAC{0x02, 0x00, a[0], a[1], a[2], a[3]}
}

// handshake lets the child at the other end continue, and waits for its result.
func handshake(conn net.Conn, timeout time.Duration) error {
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := conn.Write([]byte{1}); err != nil {
		return err
	}
	b := make([]byte, 4096)
	n, err := conn.Read(b)
	if err != nil || n == 0 {
		return errors.New("its process ended at once")
	}
	if msg := string(b[:n]); msg != "ok" {
		return errors.New(msg)
	}
	return nil
}

// syncPair returns the pair of sockets for await and handshake.
func syncPair() (net.Conn, *os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "sync"), os.NewFile(uintptr(fds[1]), "sync")
	defer ours.Close()
	conn, err := net.FileConn(ours)
	if err != nil {
		theirs.Close()
		return nil, nil, err
	}
	return conn, theirs, nil
}
