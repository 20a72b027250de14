package lab_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/userns"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

var binary string

func TestMain(m *testing.M) { os.Exit(labtest.Main(m, &binary)) }

func up(t *testing.T, managers int) *lab.Lab {
	t.Helper()
	return labtest.Up(t, lab.Config{Binary: binary, Managers: managers, NoCluster: true, Underlay: lab.Underlay{IPv6: true}})
}

// sh runs a shell command on a node and returns its output, or the error.
func sh(t *testing.T, l *lab.Lab, node, command string) string {
	t.Helper()
	r, err := l.Run(t.Context(), node, "sh", "-c", command)
	if err != nil || r.Code != 0 {
		t.Fatalf("%s: %s: status %d, %v: %s", node, command, r.Code, err, r.Stderr)
	}
	return strings.TrimSpace(r.Stdout)
}

func TestLabNodesAreMachinesOfTheirOwn(t *testing.T) {
	t.Parallel()
	l := up(t, 2)
	if got := sh(t, l, "n2", "cat /proc/sys/kernel/hostname"); got != "n2" {
		t.Errorf("hostname of n2: %q", got)
	}
	if got := sh(t, l, "n1", "echo $SWARMNET_HOST; command -v swarmnet"); !strings.HasPrefix(got, "unix:///run/swarmnet/swarmnet.sock\n"+l.Dir()) {
		t.Errorf("environment: %q", got)
	}
	sh(t, l, "n1", "echo mine > /run/file")
	if r, err := l.Run(t.Context(), "n2", "cat", "/run/file"); err != nil || r.Code == 0 {
		t.Errorf("n2 sees n1's /run: %v %+v", err, r)
	}
	if got := sh(t, l, "n1", "cat /etc/resolv.conf"); !strings.Contains(got, "a lab has no name server") {
		t.Errorf("resolv.conf of a node: %q", got)
	}
	if got := sh(t, l, "n1", "grep -c : /proc/net/dev"); got != "2" {
		t.Errorf("n1 has %s links, want lo and eth0", got)
	}
	if got := sh(t, l, "n1", "ls -d /proc/[0-9]* | wc -l"); got == "0" || len(got) > 1 {
		t.Errorf("n1 sees %s processes, want its own few", got)
	}
}

func TestLabExecPassesStatusSignalsAndStreams(t *testing.T) {
	t.Parallel()
	l := up(t, 1)
	for command, want := range map[string]int{"exit 7": 7, "kill -9 $$": 137, "true": 0} {
		if r, err := l.Run(t.Context(), "n1", "sh", "-c", command); err != nil || r.Code != want {
			t.Errorf("%s: %+v %v, want status %d", command, r, err, want)
		}
	}
	for _, c := range []struct {
		node string
		argv []string
		code int
	}{{"n1", []string{"no-such-command"}, 127}, {"n1", []string{"/etc/passwd"}, 126}, {"n9", []string{"true"}, 125}, {"m1", []string{"true"}, 125}} {
		_, err := l.Run(t.Context(), c.node, c.argv...)
		var fail *lab.ExecError
		if !errors.As(err, &fail) || fail.Code != c.code {
			t.Errorf("%s %v: %v, want status %d", c.node, c.argv, err, c.code)
		}
	}
	var out bytes.Buffer
	if code, err := l.RunTo(t.Context(), &out, &out, lab.Command{Node: "n1", Dir: "/usr/bin", Argv: []string{"./true"}}); err != nil || code != 0 {
		t.Errorf("a relative path: status %d, %v", code, err)
	}
	signals := make(chan os.Signal, 1)
	done := make(chan int, 1)
	go func() {
		code, err := l.RunTo(t.Context(), &out, &out, lab.Command{Node: "n1", Argv: []string{"sh", "-c", "trap 'exit 9' TERM; echo ready > /run/ready; while :; do sleep 0.05; done"}, Signals: signals})
		if err != nil {
			code = -1
		}
		done <- code
	}()
	labtest.Eventually(t, "the command to be ready", func() error {
		if r, err := l.Run(t.Context(), "n1", "cat", "/run/ready"); err != nil || r.Code != 0 {
			return fmt.Errorf("%v %+v", err, r)
		}
		return nil
	})
	signals <- syscall.SIGTERM
	if code := <-done; code != 9 {
		t.Errorf("status %d after SIGTERM, want the trap's 9: %s", code, out.String())
	}
}

// If the client ends, its command is killed.
func TestLabExecEndsWithItsClient(t *testing.T) {
	t.Parallel()
	l := up(t, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() {
		_, err := l.Run(ctx, "n1", "sh", "-c", "echo $$ > /run/pid; exec sleep 1000")
		done <- err
	}()
	pid := ""
	labtest.Eventually(t, "the command to start", func() error {
		r, err := l.Run(t.Context(), "n1", "cat", "/run/pid")
		pid = strings.TrimSpace(r.Stdout)
		if pid == "" {
			return fmt.Errorf("%v %s", err, r.Stderr)
		}
		return nil
	})
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled command: %v", err)
	}
	labtest.Eventually(t, "the command to end", func() error {
		if r, err := l.Run(t.Context(), "n1", "sh", "-c", "! test -d /proc/"+pid); err != nil || r.Code != 0 {
			return errors.New("it runs on")
		}
		return nil
	})
}

// whoami runs a whoami server on a node until the test ends.
func whoami(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.Run(ctx, node, "swarmnet", "whoami") //nolint:errcheck // ends with the test or the node
	}()
	t.Cleanup(func() { cancel(); <-done })
	labtest.Eventually(t, node+" to answer", func() error { return reach(t, l, "n1", node) })
}

// reach connects from one node to the whoami server of another.
func reach(t *testing.T, l *lab.Lab, from, node string) error {
	r, err := l.Run(t.Context(), from, "swarmnet", "probe", "ask", "--timeout", "300ms", "http://"+lab.Addr(node).String())
	if err != nil {
		return err
	}
	if want := `"client":"` + lab.Addr(from).String() + ":"; !strings.Contains(r.Stdout, want) {
		return fmt.Errorf("no answer with %s: %s%s", want, r.Stdout, r.Stderr)
	}
	return nil
}

func TestLabCutHealKillStart(t *testing.T) {
	t.Parallel()
	l := up(t, 2)
	whoami(t, l, "n2")
	labtest.Eventually(t, "n2 to answer to outside", func() error { return reach(t, l, lab.Outside, "n2") })
	if err := l.Cut("n2"); err != nil {
		t.Fatal(err)
	}
	if err := reach(t, l, "n1", "n2"); err == nil {
		t.Error("n2 answers although it is cut off")
	}
	if got := sh(t, l, "n2", "cat /sys/class/net/eth0/carrier 2>/dev/null || swarmnet version >/dev/null; echo alive"); !strings.Contains(got, "alive") {
		t.Errorf("n2 cannot be commanded while it is cut off: %q", got)
	}
	if err := l.Heal(""); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, "the healed node to answer", func() error { return reach(t, l, "n1", "n2") })

	sh(t, l, "n2", "echo kept > "+filepath.Join(l.Dir(), "n2/data/file")+"; echo lost > /run/file")
	if err := l.Kill("n2"); err != nil {
		t.Fatal(err)
	}
	if err := l.Kill("n2"); err == nil || !strings.Contains(err.Error(), "off already") {
		t.Errorf("a second power cut: %v", err)
	}
	if _, err := l.Run(t.Context(), "n2", "true"); err == nil || !strings.Contains(err.Error(), "n2 is off: `swarmnet lab --name "+l.Name+" start n2` boots it") {
		t.Errorf("a command on a node without power: %v", err)
	}
	nodes, err := l.Nodes()
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("%v %v %v", nodes[0].On, nodes[1].On, nodes[2].On); got != "true false true" {
		t.Errorf("power of n1, n2, outside: %s", got)
	}
	// `swarmnet version` replaces the daemon, because only the boot of the node matters here.
	if err := l.Start(t.Context(), "n2", "--no-such-flag"); err == nil || !strings.Contains(err.Error(), "no flag --no-such-flag") {
		t.Errorf("a daemon that cannot start: %v", err)
	}
	if got := sh(t, l, "n2", "cat "+filepath.Join(l.Dir(), "n2/data/file")+"; cat /run/file 2>&1 | tail -c 10"); !strings.HasPrefix(got, "kept") || strings.Contains(got, "lost") {
		t.Errorf("after the boot: %q", got)
	}
	whoami(t, l, "n2")
}

func TestLabPowerCutLeavesConnectionsHanging(t *testing.T) {
	t.Parallel()
	l := up(t, 2)
	whoami(t, l, "n2")
	labtest.Eventually(t, "n2 to answer", func() error { return reach(t, l, "n1", "n2") })
	hold := fmt.Sprintf("exec 3<>/dev/tcp/%s/80; setsid sleep 1000 >/dev/null 2>&1 &", lab.Addr("n2"))
	sh(t, l, lab.Outside, "bash -c '"+hold+"'")
	if err := l.Kill("n2"); err != nil {
		t.Fatal(err)
	}
	const established = "01"
	if got := sh(t, l, lab.Outside, "cat /proc/net/tcp"); !strings.Contains(got, ":0050 "+established) {
		t.Errorf("the client has heard of the power cut:\n%s", got)
	}
}

func TestLabStallAndResume(t *testing.T) {
	t.Parallel()
	l := up(t, 2)
	whoami(t, l, "n2")
	labtest.Eventually(t, "n2 to answer", func() error { return reach(t, l, "n1", "n2") })
	if err := l.Stall("n2"); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, "the server to stop", func() error {
		if got := sh(t, l, "n2", "cat /proc/[0-9]*/stat 2>&1 || true"); !strings.Contains(got, "(swarmnet) T") {
			return errors.New(got)
		}
		return nil
	})
	if nodes, err := l.Nodes(); err != nil || !nodes[1].Cut {
		t.Errorf("the kernel of a stalled node still answers: %+v, %v", nodes, err)
	}
	if err := l.Resume("n2"); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, "the same server to answer", func() error { return reach(t, l, "n1", "n2") })
}

func TestLabIPv6(t *testing.T) {
	t.Parallel()
	l := up(t, 2)
	whoami(t, l, "n2")
	r, err := l.Run(t.Context(), "n1", "swarmnet", "probe", "ask", fmt.Sprintf("http://[%s]", lab.Addr6("n2")))
	if err != nil || !strings.Contains(r.Stdout, `"client":"[`+lab.Addr6("n1").String()+`]:`) {
		t.Errorf("over IPv6: %v %+v", err, r)
	}
}

func TestLabTwiceIsRefused(t *testing.T) {
	t.Parallel()
	l := up(t, 1)
	if _, err := lab.Up(t.Context(), lab.Config{Name: l.Name, Binary: binary, NoCluster: true}); err == nil || !strings.Contains(err.Error(), "is up already") {
		t.Errorf("a second lab of the name: %v", err)
	}
	for _, name := range []string{"A", "../x", "", strings.Repeat("a", 33)} {
		if l, err := lab.Open(name); err == nil {
			t.Errorf("a lab named %q: %v", name, l)
		}
	}
}

// In a node's shell, the supervisor is invisible, and an ordinary user is root.
func TestLabFromANodesShell(t *testing.T) {
	t.Parallel()
	l := up(t, 2)
	checkNodesShell(t, l.Name, func(script string) string { return sh(t, l, "n1", script) })
}

// checkNodesShell checks the commands for a lab of two nodes in a shell on n1. It cuts n2.
func checkNodesShell(t *testing.T, name string, shell func(script string) string) {
	t.Helper()
	for _, c := range []struct{ command, want string }{
		{"down", "where you started the lab\nstatus 1"},
		{"up --no-cluster", "is up already"},
		{"dashboard", "outside the node's shell\nstatus 1"},
		{"ls --format '{{.Name}} {{.Status}}'", name + " up"},
		{"cut n2", "status 0"},
		{"status --format '{{.Name}} {{.Link}}'", "n1 up\nn2 cut\noutside up\nstatus 0"},
		{"exec n2 -- cat /proc/sys/kernel/hostname", "n2\nstatus 0"},
	} {
		got := shell("timeout 60 swarmnet lab --name " + name + " " + c.command + " 2>&1; echo status $?")
		if !strings.Contains(got, c.want) {
			t.Errorf("lab %s: %q, want %q", c.command, got, c.want)
		}
	}
}

func TestLabDownRemovesNoOtherDirectory(t *testing.T) {
	t.Parallel()
	l, other := up(t, 1), t.TempDir()
	if err := lab.Down(l.Name + "/../.." + other); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(other); err != nil {
		t.Error(err)
	}
}

// A lab is killed in different ways. Then Down removes everything, and Up can start a new lab over its remains.
func TestLabKilledLeavesNothing(t *testing.T) {
	t.Parallel()
	name := labtest.Name(t)
	before := labtest.Snapshot(name)
	c := lab.Config{Name: name, Binary: binary, Managers: 2, NoCluster: true}
	for _, end := range []string{"down", "kill -9, down", "kill -9, up, down"} {
		l, err := lab.Up(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		// An additional process in the lab has lost its parent, and has its own mount and namespace.
		sh(t, l, "n1", "mkdir -p /run/m; setsid sleep 1000 & mount -t tmpfs x /run/m")
		if end != "down" {
			if err := syscall.Kill(l.SupervisorPID(), syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			labtest.Eventually(t, "the lab to be known as dead", func() error {
				if _, err := lab.Open(name); err != nil && strings.Contains(err.Error(), "has died") {
					return nil
				} else {
					return fmt.Errorf("it is still there: %v", err)
				}
			})
		}
		if strings.Contains(end, "up") {
			if _, err := lab.Up(t.Context(), c); err != nil {
				t.Errorf("%s: up over the remains: %v", end, err)
			}
		}
		if err := lab.Down(name); err != nil {
			t.Errorf("%s: %v", end, err)
		}
		labtest.Unchanged(t, name, before)
	}
	if err := lab.Down(name); err != nil {
		t.Errorf("down without a lab: %v", err)
	}
}

// A lab survives the command that created it. It must not keep that command's files open, because a lock would never
// be released.
func TestLabHoldsNoFileOfItsCaller(t *testing.T) {
	t.Parallel()
	name := labtest.Name(t)
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	cmd := exec.Command(binary, "lab", "up", "--name", name, "--managers", "1", "--no-cluster")
	cmd.ExtraFiles = []*os.File{nil, nil, write}
	out, err := cmd.CombinedOutput()
	write.Close()
	t.Cleanup(func() {
		if err := lab.Down(name); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Fatalf("lab up: %v: %s", err, out)
	}
	if err := read.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := read.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("reading from a pipe whose other end the caller had open: %v, want its end", err)
	}
}

// If a user without capabilities may not create user namespaces, the lab is refused with one line that names the
// setting.
func TestLabWithoutUserNamespaces(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "setpriv")
	cmd := exec.Command("sh", "-c", `echo 0 > /proc/sys/user/max_user_namespaces && exec setpriv --bounding-set -all --inh-caps -all "$@"`, "sh",
		binary, "lab", "up", "--name", labtest.Name(t), "--managers", "1", "--no-cluster")
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	userns.Mapped.Apply(cmd.SysProcAttr) // the limit only applies to this namespace
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	sudoFirst := regexp.MustCompile("^.*run `sudo /.* lab .*`sudo sysctl -w user.max_user_namespaces=10000`\n$")
	if !errors.As(err, &exit) || exit.ExitCode() != 1 || !sudoFirst.Match(out) {
		t.Errorf("%v: %s", err, out)
	}
}

// A bound lab ends with its creator, even if the creator is killed, because its connection closes.
func TestLabBoundEndsWithItsMaker(t *testing.T) {
	t.Parallel()
	name := labtest.Name(t)
	before := labtest.Snapshot(name)
	l, err := lab.Up(t.Context(), lab.Config{Name: name, Binary: binary, Managers: 1, NoCluster: true, Bound: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Release(); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, "the lab to be gone", func() error {
		if _, err := os.Stat(l.Dir()); err == nil {
			return errors.New("its files are there")
		}
		if after := labtest.Snapshot(name); len(after) > len(before) {
			return fmt.Errorf("left: %q", after[len(before):])
		}
		return nil
	})
}

// If the tests run as root, this one uses the command line as an ordinary user. Otherwise all tests run as one
// anyway.
func TestLabAsOrdinaryUser(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		return
	}
	const nobody = 65534
	name := labtest.Name(t)
	swarmnet := func(args ...string) (string, error) {
		cmd := exec.Command(binary, args...) // cleanups run after the test's context has ended
		cmd.Dir = "/"
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	before := labtest.Snapshot(name)
	if out, err := swarmnet("lab", "up", "--name", name, "--managers", "2", "--no-cluster"); err != nil {
		if strings.Contains(out, "user namespaces") {
			t.Skipf("the machine gives ordinary users no user namespaces: %s", out)
		}
		t.Fatalf("lab up: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := swarmnet("lab", "down", "--name", name); err != nil {
			t.Errorf("lab down: %v: %s", err, out)
		}
		labtest.Unchanged(t, name, before)
	})
	if out, err := swarmnet("lab", "exec", "--name", name, "n1", "--", "sh", "-c", "id -u; cat /proc/sys/kernel/hostname; mkdir /run/m && mount -t tmpfs x /run/m"); err != nil || out != "0\nn1\n" {
		t.Errorf("on a node: %q %v", out, err)
	}
	checkNodesShell(t, name, func(script string) string {
		out, err := swarmnet("lab", "exec", "--name", name, "n1", "--", "sh", "-c", script)
		if err != nil {
			t.Errorf("%s: %v", script, err)
		}
		return out
	})
	if out, err := swarmnet("lab", "kill", "--name", name, "n2"); err != nil {
		t.Errorf("lab kill: %v: %s", err, out)
	}
	if out, err := swarmnet("lab", "status", "--name", name, "--format", "{{.Name}} {{.Power}}"); err != nil || out != "n1 on\nn2 off\noutside on\n" {
		t.Errorf("lab status: %q %v", out, err)
	}
}
