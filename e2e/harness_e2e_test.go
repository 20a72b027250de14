// Package e2e tests whole clusters, on labs with real daemons on the real kernel.
//
// A lab starts in half a second, so each test has its own: up returns a cluster of three managers, hosts(t, n)
// returns n nodes in no cluster. So names and ports never conflict, and tests need not clean up. Tests begin with
// t.Parallel(), because they wait most of the time, unless they load the machine. A test waits for events with
// labtest.Eventually and asserts no durations.
package e2e

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/cnitest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

var binary string

func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == meddleArg { // this process damages a node for a test
		os.Exit(meddleMain(os.Args[2:]))
	}
	if len(os.Args) == 3 && os.Args[1] == readArg {
		fmt.Println(readMain(os.Args[2]))
		os.Exit(0)
	}
	if len(os.Args) == 2 && os.Args[1] == whoArg {
		fmt.Fprintln(os.Stderr, whoMain())
		os.Exit(1)
	}
	if len(os.Args) == 5 && os.Args[1] == peerArg {
		exitWith(peerMain(os.Args[2], os.Args[3], os.Args[4]))
	}
	if len(os.Args) == 2 && os.Args[1] == expireArg {
		exitWith(expireMain())
	}
	if len(os.Args) > 3 && os.Args[1] == runAsArg {
		fmt.Fprintln(os.Stderr, runWithout(os.Args[2:]))
		os.Exit(1)
	}
	if status, called := cnitest.Main(); called { // this process is a CNI plugin
		os.Exit(status)
	}
	if err := selectMission(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	os.Exit(labtest.Main(m, &binary))
}

func exitWith(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// cluster is a lab with a cluster of three managers.
type cluster struct {
	*lab.Lab
	t *testing.T
}

func up(t *testing.T) cluster {
	t.Helper()
	return cluster{labtest.Up(t, lab.Config{Binary: binary}), t}
}

// must runs a swarmnet command on a node and returns its output. The command must succeed.
func (c cluster) must(node string, args ...string) string {
	c.t.Helper()
	out, err := c.Swarmnet(c.t.Context(), node, args...)
	if err != nil {
		c.t.Fatalf("%s: %v", node, err)
	}
	return out
}

// succeeds ends the test if a step of the lab has failed.
func (c cluster) succeeds(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

var outputOfFailedTask = regexp.MustCompile(`^note: the last output of .*\n(note:   .*\n){1,10}`)

// refused runs a swarmnet command on a node. The command must fail with this exit status and print one line to stderr
// that contains every piece.
func (c cluster) refused(node string, status int, pieces []string, args ...string) {
	c.t.Helper()
	r, err := c.Run(c.t.Context(), node, append([]string{"swarmnet"}, args...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	if r.Code != status {
		c.t.Errorf("swarmnet %s: status %d, want %d: %s%s", strings.Join(args, " "), r.Code, status, r.Stdout, r.Stderr)
	}
	message := outputOfFailedTask.ReplaceAllString(r.Stderr, "")
	if !strings.HasPrefix(message, "Error: ") || strings.Count(message, "\n") != 1 {
		c.t.Errorf("swarmnet %s: want one line that begins with Error: %q", strings.Join(args, " "), r.Stderr)
	}
	for _, p := range pieces {
		if !strings.Contains(r.Stderr, p) {
			c.t.Errorf("swarmnet %s: %q does not say %q", strings.Join(args, " "), strings.TrimSpace(r.Stderr), p)
		}
	}
}

func web(node string) string { return fmt.Sprintf("http://%s:8080", lab.Addr(node)) }

// createWeb creates the network app and the service web of three tasks, published at port 8080. It waits until every
// node answers.
func (c cluster) createWeb() {
	c.t.Helper()
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.must("n1", "service", "create", "--name", "web", "--replicas", "3", "--network", "app", "--publish", "8080:80", "--", "swarmnet", "whoami")
	for _, n := range []string{"n1", "n2", "n3"} {
		c.answers(web(n))
	}
}

// answers waits until a whoami server answers a request from outside.
func (c cluster) answers(url string) time.Duration {
	c.t.Helper()
	return labtest.Eventually(c.t, url+" to answer", func() error {
		if r := c.ask(1, url)[0]; r.Err != "" {
			c.t.Logf("not yet, after %v: %s", r.Took, r.Err)
			return fmt.Errorf("%s", r.Err)
		}
		return nil
	})
}

// These are the timeouts of requests. Answers and refusals arrive much earlier, even on a busy machine.
const (
	clientTimeout = "8s"
	askTimeout    = 5 * time.Second // for requests that are repeated until they are answered
)

// ask sends requests to whoami servers from outside. A request that gets no answer soon fails.
func (c cluster) ask(count int, urls ...string) []probe.Reply {
	c.t.Helper()
	return c.askWithin(labtest.Patience(askTimeout), count, urls...)
}

// askAll is ask for requests that must all be answered, however busy the machine is.
func (c cluster) askAll(count int, urls ...string) []probe.Reply {
	c.t.Helper()
	return c.askWithin(testwait.Limit, count, urls...)
}

func (c cluster) askWithin(timeout time.Duration, count int, urls ...string) []probe.Reply {
	c.t.Helper()
	argv := append([]string{"probe", "ask", "--timeout", timeout.String(), "--count", fmt.Sprint(count)}, urls...)
	return decode[[]probe.Reply](c.t, c.must(lab.Outside, argv...))
}

func decode[T any](t *testing.T, text string) T {
	t.Helper()
	var v T
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return v
}

// tally fails the test for every failed request, and counts the tasks and the client addresses in the other replies.
func tally(t *testing.T, replies []probe.Reply) (tasks, clients map[string]int) {
	t.Helper()
	tasks, clients = map[string]int{}, map[string]int{}
	for _, r := range replies {
		if r.Err != "" {
			t.Errorf("%s: %s", r.URL, r.Err)
			continue
		}
		tasks[r.Answer.Task]++
		ap, err := netip.ParseAddrPort(r.Answer.Client)
		if err != nil {
			t.Fatalf("client %q: %v", r.Answer.Client, err)
		}
		clients[ap.Addr().String()]++
	}
	return tasks, clients
}

// answeredBy returns an error unless the replies that a probe printed are all answers, from this number of tasks.
func answeredBy(replies string, tasks int) error {
	var all []probe.Reply
	if err := json.Unmarshal([]byte(replies), &all); err != nil {
		return fmt.Errorf("%w in %q", err, replies)
	}
	by := map[string]int{}
	for _, r := range all {
		if r.Err != "" {
			return fmt.Errorf("%s: %s", r.URL, r.Err)
		}
		by[r.Answer.Task]++
	}
	if len(by) != tasks {
		return fmt.Errorf("%v answer, want %d tasks", by, tasks)
	}
	return nil
}

// lines decodes text with one JSON object on each line.
func lines[T any](t *testing.T, text string) []T {
	t.Helper()
	var out []T
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) != "" {
			out = append(out, decode[T](t, line))
		}
	}
	return out
}

// whole returns text without an incomplete last line.
func whole(text string) string { return text[:strings.LastIndexByte(text, '\n')+1] }

type taskRow struct{ ID, Name, Node, CurrentState, DesiredState string }

func (r taskRow) running() bool {
	return strings.HasPrefix(r.CurrentState, "Running") && r.DesiredState == "Running"
}

// runningTasks returns the running tasks of a service, as the manager on a node knows them, or none while it does not
// know.
func (c cluster) runningTasks(node, service string) []taskRow {
	out, err := c.Swarmnet(c.t.Context(), node, "service", "ps", service, "--format", "json")
	if err != nil {
		return nil
	}
	var running []taskRow
	for _, r := range lines[taskRow](c.t, out) {
		if r.running() {
			running = append(running, r)
		}
	}
	return running
}

// mustSoon repeats a command until it succeeds.
func (c cluster) mustSoon(node string, args ...string) {
	c.t.Helper()
	labtest.Eventually(c.t, strings.Join(args, " "), func() error {
		_, err := c.Swarmnet(c.t.Context(), node, args...)
		return err
	})
}
