package hosts

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// nspawn provides Debian machines with their own systemd: see testdata/machine.sh. They are connected to a switch in a
// network namespace without a way out. Scripts reach them over that switch, so none can run on this machine by mistake.
type nspawn struct {
	t   *testing.T
	dir string
	lan *netns.Handle
	on  map[string]machine
}

// machine is the first process of the pid namespace in which a machine runs.
type machine struct {
	process *os.Process
	ended   chan struct{}
}

// commandTimeout bounds a script or a shutdown.
const commandTimeout = 5 * time.Minute

func newNspawn(t *testing.T, nodes ...string) *nspawn {
	lan, err := netns.New()
	check(t, err)
	t.Cleanup(func() { lan.Close() })
	n := &nspawn{t: t, dir: t.TempDir(), lan: lan, on: map[string]machine{}}
	check(t, lan.Do(func() error {
		return errorOf(output(exec.Command("sh", "-ec",
			"ip link add br0 address 02:00:00:00:00:fe up type bridge; ip address add 192.0.2.254/24 dev br0")))
	}))
	for _, node := range nodes {
		check(t, n.boot(node))
	}
	return n
}

func (n *nspawn) addr(node string) string { return lab.Addr(node).String() }
func (n *nspawn) boot(node string) error  { return n.bootKernel(node, "") }

// path returns the path on this machine of a file on one that is on, or has never been.
func (n *nspawn) path(node, file string) string {
	if m, on := n.on[node]; on {
		return filepath.Join(fmt.Sprintf("/proc/%d/root", m.process.Pid), n.dir, node, "root", file)
	}
	return filepath.Join(n.dir, node, "upper", file)
}

// bootKernel starts a machine. If kernel is the directory of an unpacked kernel package, the machine runs it in QEMU.
func (n *nspawn) bootKernel(node, kernel string) error {
	return n.bootSystem(node, prepared(n.t, "root"), kernel)
}

// bootSystem is like bootKernel, for a machine whose files are in the directory base.
func (n *nspawn) bootSystem(node, base, kernel string) error {
	lan, err := os.Open(n.lan.Path())
	if err != nil {
		return err
	}
	defer lan.Close()
	cgroup := newCgroup(n.t)
	defer cgroup.Close()
	var console strings.Builder
	cmd := exec.Command("sh", "testdata/machine.sh")
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "NODE=" + node, "ADDR=" + n.addr(node), "DIR=" + filepath.Join(n.dir, node),
		"BASE=" + base, "PACKAGES=" + prepared(n.t, "packages"), "KERNEL=" + kernel,
	}
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = &console, &console, []*os.File{lan}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWCGROUP,
		UseCgroupFD: true, CgroupFD: int(cgroup.Fd()), Pdeathsig: syscall.SIGKILL,
	}
	started, ended := make(chan error), make(chan struct{})
	go func() {
		runtime.LockOSThread() // Pdeathsig is sent when the starting thread ends
		defer runtime.UnlockOSThread()
		defer close(ended)
		started <- cmd.Start()
		_ = cmd.Wait() // it is usually killed
	}()
	if err := <-started; err != nil {
		return err
	}
	m := machine{cmd.Process, ended}
	n.on[node] = m
	n.t.Cleanup(func() {
		if n.t.Failed() && !m.off() {
			journal, _ := n.run(node, lastOfJournal) // it may not have booted
			n.t.Logf("the journal of %s:\n%s", node, journal)
		}
		_ = m.process.Kill() // it may be off
		<-ended
		if n.t.Failed() {
			n.t.Logf("the console of %s:\n%s", node, console.String())
		}
	})
	return nil
}

func (m machine) off() bool {
	select {
	case <-m.ended:
		return true
	default:
		return false
	}
}

func (n *nspawn) halt(node string, cut bool) (err error) {
	if cut {
		err = n.on[node].process.Kill()
	} else {
		err = n.on[node].process.Signal(syscall.SIGTERM) // systemd-nspawn shuts the machine down
	}
	select {
	case <-n.on[node].ended:
		return err
	case <-time.After(labtest.Patience(commandTimeout)):
		return fmt.Errorf("%s does not shut down", node)
	}
}

func (n *nspawn) run(node, script string) (string, error) {
	if n.on[node].off() {
		n.t.Fatalf("%s is off", node)
	}
	var conn net.Conn
	err := n.lan.Do(func() (err error) {
		conn, err = net.DialTimeout("tcp", net.JoinHostPort(n.addr(node), "23"), 20*time.Second)
		return err
	})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer time.AfterFunc(labtest.Patience(commandTimeout), func() { conn.Close() }).Stop()
	if _, err := io.WriteString(conn, script); err != nil {
		return "", err
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(conn)
	out, ok := strings.CutSuffix(string(answer), "exit status 0\n")
	if err == nil && !ok {
		err = fmt.Errorf("the script failed on %s", node)
	}
	return out, err
}

func (n *nspawn) client(ctx context.Context, stdout io.Writer, args ...string) error {
	return n.lan.Do(func() error { return localClient{}.client(ctx, stdout, args...) })
}

func (n *nspawn) clientAddr(string) (string, error) { return "192.0.2.254", nil }

// newCgroup makes a cgroup (version 2) below the test's own. It is removed at the end of the test.
func newCgroup(t *testing.T) *os.File {
	find := func(file, pattern string) string {
		b, err := os.ReadFile(file)
		m := regexp.MustCompile(pattern).FindSubmatch(b)
		if m == nil {
			t.Fatalf("the systemd machines need cgroups of version 2, and %s has none (%v)", file, err)
		}
		return string(m[1])
	}
	own := filepath.Join(find("/proc/mounts", `(?m)^\S+ (\S+) cgroup2 `), find("/proc/self/cgroup", `(?m)^0::(.*)`))
	dir, err := os.MkdirTemp(own, "e2e-machine-")
	check(t, err)
	t.Cleanup(func() {
		testwait.NoError(t, "remove "+dir, func() error {
			var dirs []string
			err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
				if err == nil && d.IsDir() {
					dirs = append(dirs, path)
				}
				return err
			})
			for _, path := range slices.Backward(dirs) {
				err = os.Remove(path) // the last one fails if any has
			}
			return err
		})
	})
	check(t, os.Chmod(dir, 0o755))
	f, err := os.Open(dir)
	check(t, err)
	return f
}
