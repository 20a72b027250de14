package e2e

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// flowCounts has numbers of connections by "FROM TO PORT/PROTOCOL VERDICT".
type flowCounts map[string]int

func parseFlows(t *testing.T, text string) flowCounts {
	type row struct {
		From, To, Protocol, Verdict string
		Port, Connections           int
	}
	out := flowCounts{}
	for _, r := range lines[row](t, text) {
		out[fmt.Sprintf("%s %s %d/%s %s", r.From, r.To, r.Port, r.Protocol, r.Verdict)] += r.Connections
	}
	return out
}

// add adds n connections each of TCP and UDP, as policyLab.replies makes them.
func (f flowCounts) add(from, to any, port int, verdict string, n int) flowCounts {
	for _, protocol := range []string{"tcp", "udp"} {
		f[fmt.Sprintf("%s %s %d/%s %s", from, to, port, protocol, verdict)] += n
	}
	return f
}

func (f flowCounts) equal(want flowCounts) error {
	if maps.Equal(f, want) {
		return nil
	}
	return fmt.Errorf("flows:\n%v\nwant:\n%v", f, want)
}

// flowsAre waits until `flows` with some flags shows exactly these.
func (c policyLab) flowsAre(flags string, want flowCounts) {
	c.t.Helper()
	labtest.Eventually(c.t, "flows "+flags, func() error {
		return parseFlows(c.t, c.do("flows --format json "+flags)).equal(want)
	})
}

// connect makes one connection each of TCP and UDP to each target.
func (c policyLab) connect(from policyClient, to ...string) {
	c.t.Helper()
	for _, r := range c.replies(from, 20*time.Second, to) {
		if r.Err != "" {
			c.t.Fatalf("%v to %s: %s", from, r.URL, r.Err)
		}
	}
}

// unanswered is like connect, for connections that must fail.
func (c policyLab) unanswered(from policyClient, to ...string) {
	c.t.Helper()
	for _, r := range c.replies(from, 500*time.Millisecond, to) {
		if r.Err == "" {
			c.t.Errorf("%s answers %v", r.URL, from)
		}
	}
}

func (c policyLab) vipsAt80(service string) (out []string) {
	vips := c.must("n1", "service", "inspect", service, "-f", "{{range .VIPs}}{{.Addr}} {{end}}")
	for a := range strings.FieldsSeq(vips) {
		out = append(out, net.JoinHostPort(a, "80"))
	}
	return out
}

func inBothFamilies(node string, port uint16) []string {
	return []string{at6(lab.Addr(node), port), at6(lab.Addr6(node), port)}
}

// TestE2EFlowsOnEveryWay shows that known traffic, and nothing else, appears with its names and numbers. The virtual
// machine runs it over IPVS.
func TestE2EFlowsOnEveryWay(t *testing.T) {
	long(t)
	t.Parallel()
	c := newPolicyLab(t)
	db := c.service("db", policyOnWorker+policyHostPort+policyMeshPort+"--network app --health-tcp 80 "+
		"--health-interval 500ms")[0]
	web := c.service("web", "--network app --mode global")
	alone := c.service("alone", policyOnWorker+strings.ReplaceAll(policyHostPort, "8090", "8091"))[0] // no conntrack
	dbName, aloneName := "db.1."+db.task, "alone.1."+alone.task
	webName := func(i int) string { return "web." + web[i].node + "." + web[i].task }
	outside, out4, out6 := policyClient{node: lab.Outside}, lab.Addr(lab.Outside), lab.Addr6(lab.Outside)
	vips, inner := c.vipsAt80("db"), c.vipsAt80("db")
	for _, a := range c.replies(db, 20*time.Second, []string{"127.0.0.1:80"})[0].Answer.Addrs {
		inner = append(inner, net.JoinHostPort(a, "80"))
	}
	want := flowCounts{}

	for i := range web {
		c.connect(web[i], inner...)
		want.add(webName(i), dbName, 80, "accepted", 4)
	}
	c.connect(db, inner...) // its own addresses do not count
	want.add(dbName, dbName, 80, "accepted", 2)
	c.connect(outside, append(append(inBothFamilies("n1", 8080), inBothFamilies("n2", 8080)...),
		inBothFamilies("n2", 8090)...)...)
	want.add(out4, dbName, 80, "accepted", 3).add(out6, dbName, 80, "accepted", 3)
	c.connect(policyClient{node: "n1"}, at6(lab.Addr6("n2"), 8090), "127.0.0.1:8080")
	c.connect(outside, at6(lab.Addr("n2"), 8091))
	want.add(out4, aloneName, 80, "accepted", 1)
	want.add("n1", dbName, 80, "accepted", 1).add("localhost", dbName, 80, "accepted", 1)
	c.unanswered(web[0], inBothFamilies(lab.Outside, 9)...)
	want.add(webName(0), out4, 9, "accepted", 1).add(webName(0), out6, 9, "accepted", 1)
	c.unanswered(alone, at6(out4, 9))
	want.add(aloneName, out4, 9, "accepted", 1)
	c.healthy("n1") // its probes add no flows
	c.flowsAre("", want)

	c.do("service update db --allow-from alone")
	c.unanswered(web[0], inner...)
	c.unanswered(outside, inBothFamilies("n1", 8080)...)
	want.add(webName(0), dbName, 80, "refused", 4)
	want.add(out4, dbName, 80, "refused", 1).add(out6, dbName, 80, "refused", 1)
	c.agree("n1")

	// Nobody has asked for the last counters before the policy and the task go.
	c.do("service update db --allow-all")
	c.connect(web[1], vips...)
	want.add(webName(1), dbName, 80, "accepted", 2)
	c.do("service scale db=0")
	c.unanswered(web[0], vips...)
	c.unanswered(outside, inBothFamilies("n1", 8080)...)
	want.add(webName(0), "db", 80, "no-backend", 2)
	want.add(out4, "db", 8080, "no-backend", 1).add(out6, "db", 8080, "no-backend", 1)
	c.flowsAre("", want)
	c.flowsAre("--by-service -f to=db -f from=web -f from=outside -f verdict=accepted",
		flowCounts{}.add("web", "db", 80, "accepted", 10).add("outside", "db", 80, "accepted", 6))
	c.flowsAre("--since 0s", flowCounts{})
	c.agree("n1")
}

// followFlows runs `flows --follow`, and returns a function that waits until its lines add up to some flows.
func (c policyLab) followFlows(flags string) func(flowCounts) {
	file, err := os.Create(filepath.Join(c.t.TempDir(), "flows"))
	c.succeeds(err)
	ctx, cancel := context.WithCancel(c.t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		argv := strings.Fields("swarmnet flows --follow --format json " + flags)
		_, _ = c.RunTo(ctx, file, io.Discard, lab.Command{Node: "n1", Argv: argv}) // it ends by cancel
	}()
	c.t.Cleanup(func() { cancel(); <-ended; file.Close() })
	return func(want flowCounts) {
		c.t.Helper()
		labtest.Eventually(c.t, "followed flows", func() error {
			text, err := os.ReadFile(file.Name())
			c.succeeds(err)
			return parseFlows(c.t, whole(string(text))).equal(want)
		})
	}
}

// A node is asked through the manager that has its session. Without a quorum, no other can take that over.
func TestE2EFlowsNameTheManagerThatDoesNotAnswer(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	c.succeeds(c.Stop("n2", true))
	c.succeeds(c.Stop("n1", true))
	c.bash("n3", "swarmnet flows 2>&1", "its session is with manager n1, which does not answer")
}

// TestE2EFlowsOverTime follows the counts through a reused address, restarts of a daemon, and its setting.
func TestE2EFlowsOverTime(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft", "nsenter")
	c := newPolicyLab(t)
	c.service("db", policyOnWorker+policyMeshPort+"--network app --allow-from 10.9.0.0/24")
	vip, want := c.vipsAt80("db")[0], flowCounts{}
	visit := func(name string) {
		c.connect(policyClient{"n1", name}, vip)
		want.add(name, "db", 80, "accepted", 1)
	}
	for _, name := range []string{"first", "second"} {
		c.box(name, "--network", "app", "--ip", "10.9.0.99")
		c.do("service update db --label-add all-nodes-know=" + name)
		visit(name)
		if name == "first" {
			c.do("rm -f first")
		}
	}
	c.flowsAre("--by-service", want)

	followed := c.followFlows("--by-service --since 1h")
	followed(want)
	c.succeeds(c.Stop("n2", false))
	c.says("n1", "flows", 0, "node n2 has not answered")
	visit("second")
	c.succeeds(c.Start(t.Context(), "n2"))
	c.flowsAre("--by-service", want)
	visit("second")
	followed(want)
	c.succeeds(c.Stop("n2", true))
	c.succeeds(c.Start(t.Context(), "n2", "--metrics-addr", "127.0.0.1:9323"))
	c.flowsAre("--by-service", want)
	c.says("n2", "probe get http://127.0.0.1:9323/metrics", 0,
		`swarmnet_flow_connections_total{from="(sandbox)",to="db",verdict="accepted"} `)

	inDB := "nsenter --net=/run/swarmnet/netns/sb-" + strings.TrimSpace(c.do("service ps -q --no-trunc db")) + " nft "
	soon := func(text string) { c.awaitScript(script{node: "n2", text: text, shell: "sh -c"}) }
	soon(inDB + "delete table inet swarmnet_flows")
	soon(inDB + "list table inet swarmnet_flows")
	visit("second")
	c.flowsAre("--by-service", want)

	c.do("service create --name onhost --network host -- sleep 1000")
	c.says("n1", "flows", 0, "not counted: onhost.1.")
	c.succeeds(c.Stop("n2", false))
	c.succeeds(c.Start(t.Context(), "n2", "--flows", "off"))
	c.awaitScript(script{node: "n2", text: "nft list ruleset; " + inDB + "list ruleset", lacks: "seen_"})
	c.do("service update db --label-add all-nodes-know=off")
	visit("second")
	c.says("n1", "flows", 0, "node n2: nothing is counted: its daemon runs with --flows off")
	c.agree("n1")
}

// TestE2ESuggestedPolicy shows that the suggested flags admit the clients seen, and no others.
func TestE2ESuggestedPolicy(t *testing.T) {
	long(t)
	t.Parallel()
	c := newPolicyLab(t)
	c.service("db", policyOnWorker+policyMeshPort+"--network app")
	web, idle := c.service("web", "--network app")[0], c.service("idle", "--network app")[0]
	c.box("box", "--network", "app", "--ip", "10.9.0.99")
	c.says("n1", "service policy suggest db", 0, "no client of db")
	vip, outside := c.vipsAt80("db")[0], policyClient{node: lab.Outside}
	seen := map[policyClient]string{
		web: vip, {"n1", "box"}: vip, outside: at6(lab.Addr6("n1"), 8080), {node: "n1"}: "127.0.0.1:8080",
	}
	for from, to := range seen {
		c.allowed(from, to)
	}
	flags := c.do("service policy suggest db")
	sources := []string{"10.9.0.99", "127.0.0.1", lab.Addr6(lab.Outside).String(), "web"}
	if want := "--allow-from " + strings.Join(sources, " --allow-from "); flags != want {
		t.Fatalf("suggested %q, want %q", flags, want)
	}
	c.do("service update db " + flags)
	for from, to := range seen {
		c.allowed(from, to)
	}
	c.unanswered(idle, vip)
	c.unanswered(outside, at6(lab.Addr("n1"), 8080))
	c.says("n1", "service policy suggest db", 0, flags+"\nnote: refused so far")
	c.says("n1", "service policy suggest --include-refused db", 0, "--allow-from idle")
	c.says("n1", "service policy suggest nothing", 1, "nothing")
	c.says("n1", "__complete flows --filter to=d", 0, "to=db")
	for flags, piece := range map[string]string{
		"-f verdict=denied": "accepted, refused", "-f from=10.1.2.3/8": "write 10.0.0.0/8", "--since -1m": "future",
		"--limit 10001": "at most 10000", "-f colour=red": "no key", "-f port=http": "a number",
	} {
		c.refused("n1", 2, []string{piece}, strings.Fields("flows "+flags)...)
	}
}
