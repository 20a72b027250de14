// Package labtest provides tests with a lab, and checks that nothing of it remains.
package labtest

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"hash/fnv"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// Binary returns the swarmnet program for labs: $SWARMNET_BIN, or a new build. Its name is swarmnet, and every user
// can execute it.
func Binary() (path string, cleanup func(), err error) {
	if bin := os.Getenv("SWARMNET_BIN"); bin != "" {
		path, err = filepath.Abs(bin)
		return path, func() {}, err
	}
	dir, err := os.MkdirTemp("/tmp", "swarmnet-bin-")
	if err != nil {
		return "", nil, err
	}
	cleanup = func() { os.RemoveAll(dir) }
	path = filepath.Join(dir, "swarmnet")
	cmd := exec.Command("go", "build", "-o", path, "github.com/swarmnet/swarmnet/cmd/swarmnet")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		cleanup()
		return "", nil, fmt.Errorf("cannot build swarmnet: %w\n%s", err, out)
	}
	return path, cleanup, os.Chmod(dir, 0o755)
}

// Main builds the program, runs the tests and returns their exit status.
func Main(m *testing.M, binary *string) int {
	path, cleanup, err := Binary()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer cleanup()
	*binary = path
	// Commands do not watch new tasks for seconds, and their output does not depend on the machine's speed.
	os.Setenv("SWARMNET_VERIFY", "0")
	os.Setenv("SWARMNET_NOTICE_AFTER", "0")
	sideBySide()
	return m.Run()
}

// sideBySide runs more tests at the same time than there are processors, unless -parallel is given, because tests
// with labs mostly wait. On a slow machine, the tests run one after the other.
func sideBySide() {
	flag.Parse()
	said := false
	flag.Visit(func(f *flag.Flag) { said = said || f.Name == "test.parallel" })
	if said {
		return
	}
	most := 3 * runtime.NumCPU()
	if testenv.Quick() { // make test runs the tests of packages at the same time
		most = runtime.NumCPU() + 1
	}
	if slow() > 1 {
		most = 1
	}
	flag.Set("test.parallel", strconv.Itoa(most)) //nolint:errcheck // every test binary has the flag
}

// BalancerEnv is an environment variable with the load balancer for tests that do not choose one.
const BalancerEnv = "SWARMNET_BALANCER"

// Up creates a lab with the name of the test and removes it at the end. If the test fails, the ends of the daemons'
// logs are shown. A daemon that has recovered from a panic, or has found a wrong cache, fails the test.
func Up(t *testing.T, c lab.Config) *lab.Lab {
	t.Helper()
	c.Name, c.Bound = Name(t), true
	if c.Balancer == "" {
		c.Balancer = os.Getenv(BalancerEnv)
	}
	if os.Getenv("SWARMNET_PATH") == "fast" {
		c.DaemonArgs = append([]string{"--fast-path", "auto"}, c.DaemonArgs...)
	}
	if runtime := os.Getenv("SWARMNET_OCI_RUNTIME"); runtime != "" && c.Binary == os.Getenv("SWARMNET_BIN") {
		c.DaemonArgs = append([]string{"--oci-runtime", runtime}, c.DaemonArgs...) // releases lack the flag
	}
	if c.BootTimeout == 0 {
		c.BootTimeout = Patience(time.Minute)
	}
	c = withHosts(c)
	before := Snapshot(c.Name)
	l, err := lab.Up(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, record := range reportedBugs(l.Log("*")) {
			t.Error(record)
		}
		if t.Failed() {
			logs(t, l)
		}
		if err := l.Down(); err != nil {
			t.Errorf("lab down: %v", err)
		}
		Unchanged(t, c.Name, before)
	})
	changeHosts(t, l, c)
	return l
}

// Name returns the name of a test's lab. It is unique among tests that run at the same time.
func Name(t *testing.T) string {
	name := strings.ToLower(t.Name())
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, name)
	sum := fnv.New32a()
	io.WriteString(sum, t.Name()) //nolint:errcheck // writing to a hash never fails
	return strings.Trim(name[:min(len(name), 20)], "-") + fmt.Sprintf("-%05x-%d", sum.Sum32()>>12, os.Getpid()%100000)
}

func logs(t *testing.T, l *lab.Lab) {
	nodes, err := l.Nodes()
	if err != nil {
		t.Logf("no logs: %v", err)
		return
	}
	for _, n := range nodes {
		b, err := os.ReadFile(l.Log(n.Name))
		if err != nil {
			continue
		}
		t.Logf("%s (%+v), its last warnings, and the end of its log:\n%s[…]\n%s", n.Name, n, warnings(b), b[max(0, len(b)-2000):])
		b, _ = os.ReadFile(filepath.Join(l.Dir(), n.Name, "containerd.log")) // most nodes have no containerd
		if _, trace, crashed := bytes.Cut(b, []byte("\npanic: ")); crashed {
			t.Logf("containerd on %s has crashed: %.2000s", n.Name, trace)
		}
	}
}

// warnings returns the last warnings and errors in a daemon's log, shortened to their beginning.
func warnings(log []byte) []byte {
	const lines, octets = 15, 300
	var out [][]byte
	for line := range bytes.Lines(log) {
		if bytes.Contains(line, []byte(" level=WARN ")) || bytes.Contains(line, []byte(" level=ERROR ")) {
			line = bytes.TrimSuffix(line, []byte("\n"))
			out = append(out, append(slices.Clone(line[:min(len(line), octets)]), '\n'))
		}
	}
	return bytes.Join(out[max(0, len(out)-lines):], nil)
}

// Snapshot lists objects that a lab could leave behind on the machine: mounts, links, files and processes. Objects of
// others, including other labs, are excluded: mounts and files must have the lab's name, and links a name that only
// labs use.
func Snapshot(name string) []string {
	var out []string
	if b, err := os.ReadFile("/proc/self/mountinfo"); err == nil {
		for line := range strings.Lines(string(b)) {
			if strings.Contains(line, name+"/") || strings.Contains(line, name+" ") {
				out = append(out, "mount "+strings.TrimSpace(line))
			}
		}
	}
	if links, err := net.Interfaces(); err == nil {
		for _, l := range links {
			if slices.ContainsFunc(labLinks, func(begin string) bool { return strings.HasPrefix(l.Name, begin) }) {
				out = append(out, "link "+l.Name)
			}
		}
	}
	for _, pattern := range []string{"/tmp/swarmnet-lab*" + name, "/run/swarmnet*", "/var/lib/swarmnet*"} {
		files, _ := filepath.Glob(pattern) //nolint:errcheck // the pattern is valid
		for _, f := range files {
			out = append(out, "file "+f)
		}
	}
	return append(out, processes(name)...)
}

// labLinks are the prefixes of links that only labs and their daemons create.
var labLinks = []string{"swarmnet", "uplink", "vx-", "n1", "n2", "n3", "outside"}

// processes returns the processes with the lab's directory in their command line or environment.
func processes(name string) []string {
	var out []string
	pids, _ := filepath.Glob("/proc/[0-9]*") //nolint:errcheck // the pattern is valid
	for _, p := range pids {
		if p == fmt.Sprintf("/proc/%d", os.Getpid()) {
			continue
		}
		cmd, _ := os.ReadFile(p + "/cmdline") //nolint:errcheck // the process may have ended
		env, _ := os.ReadFile(p + "/environ") //nolint:errcheck // the process may have ended or belong to another user
		if text := string(cmd) + string(env); strings.Contains(text, "/swarmnet-lab-"+name+"/") || strings.Contains(text, "-"+name+`"`) {
			out = append(out, "process "+filepath.Base(p)+" "+strings.ReplaceAll(string(cmd), "\x00", " "))
		}
	}
	return out
}

// Unchanged fails the test if there are new objects since the snapshot.
func Unchanged(t *testing.T, name string, before []string) {
	t.Helper()
	for _, s := range Snapshot(name) {
		if !slices.Contains(before, s) {
			t.Errorf("the lab left behind: %s", s)
		}
	}
}

// SlowEnv is an environment variable with an integer: by how many times this machine is slower than an ordinary one,
// for example because it is emulated.
const SlowEnv = "SWARMNET_SLOW"

func slow() int {
	if n, err := strconv.Atoi(os.Getenv(SlowEnv)); err == nil && n > 1 {
		return n
	}
	return 1
}

// Patience returns the time to wait on this machine for something that takes at most d on an ordinary one.
func Patience(d time.Duration) time.Duration { return d * time.Duration(slow()) }

// Load returns the load for this machine, in requests per second or in clients, if n is right for an ordinary one.
// With too much load, a test would only measure the length of queues.
func Load(n int) int { return max(1, n/slow()) }

// overall bounds every wait of Eventually. A passing test needs much less, even on a busy machine. Performance is
// measured in e2e/bench, in comparison with something else.
const overall = 3 * time.Minute

// Eventually calls ok repeatedly until it returns nil, and returns the time that this took. If that never happens,
// the test fails with the last error.
func Eventually(t *testing.T, what string, ok func() error) time.Duration {
	t.Helper()
	return Within(t, overall, what, ok)
}

// Within is like Eventually for conditions that take minutes even on an ordinary machine. bound must be far above
// that (see Patience).
func Within(t *testing.T, bound time.Duration, what string, ok func() error) time.Duration {
	t.Helper()
	bound = Patience(bound)
	start := time.Now()
	for {
		err := ok()
		if err == nil {
			return time.Since(start)
		}
		if time.Since(start) > bound {
			t.Fatalf("%s: not within %v: %v", what, bound, err)
		}
		// Most checks start a program. The pause grows, so that waiting tests leave the processors to the others.
		pause := min(max(time.Since(start)/5, 50*time.Millisecond), time.Second)
		select {
		case <-t.Context().Done():
			t.Fatal(context.Cause(t.Context()))
		case <-time.After(pause):
		}
	}
}
