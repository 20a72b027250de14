package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// upTables returns a lab of the manager n1, the worker n2 with web, and the worker n3, which is not cut off yet.
func upTables(t *testing.T, networkFlags string) *tablesLab {
	t.Helper()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 2}), t}
	return c.withTables("n2", "n3", networkFlags)
}

// withTables creates the network app, the service web on the node server, and box on the node cutOff.
func (c cluster) withTables(server, cutOff, networkFlags string) *tablesLab {
	c.t.Helper()
	l := &tablesLab{policyLab: policyLab{c}, manager: "n1", cutOff: cutOff}
	l.do("network create -d overlay --attachable " + networkFlags + " app")
	l.serve("web", server, "--network app -p 8080:80")
	l.must(cutOff, "run", "-d", "--name", "box", "--network", "app", "--", "sleep", "100000")
	l.reachesWeb()
	return l
}

func (l *tablesLab) box() policyClient { return policyClient{l.cutOff, "box"} }

func portOf(node string, port uint16) string { return at6(lab.Addr(node), port) }

func (l *tablesLab) webHostname() string { return fmt.Sprint("web-", l.updates) }

// reachesWeb waits until the newest task of web answers the cut-off node: by name, and through its port of the mesh.
func (l *tablesLab) reachesWeb() {
	l.t.Helper()
	l.answeredAs(l.webHostname(), l.box(), "web:80")
	client, entry := outsideClient, portOf(l.cutOff, 8080)
	if home, addr := l.HomeOf(l.cutOff); home != "" { // its router lets nothing in
		client, entry = policyClient{node: l.cutOff}, at6(addr, 8080)
	}
	l.answeredAs(l.webHostname(), client, entry)
}

// updateWeb replaces the task of web. The new one has another address.
func (l *tablesLab) updateWeb() {
	l.t.Helper()
	l.updates++
	l.mustSoon(l.manager, "service", "update", "-d", "--hostname", l.webHostname(), "web")
}

// followsUpdate replaces the task of web, and waits until the cut-off node reaches the new one.
func (l *tablesLab) followsUpdate() {
	l.t.Helper()
	l.updateWeb()
	l.reachesWeb()
}

// cutFrom drops all packets between the cut-off node and others.
func (l *tablesLab) cutFrom(nodes ...string) {
	l.t.Helper()
	for _, n := range nodes {
		l.succeeds(l.CutPair(l.cutOff, n))
	}
}

// refusesSoon waits until HOST:PORT no longer answers a client.
func (l *tablesLab) refusesSoon(from policyClient, to string) {
	l.t.Helper()
	labtest.Eventually(l.t, fmt.Sprint(to, " to refuse ", from), func() error {
		if r := l.replies(from, askTimeout/5, []string{to})[0]; r.Err == "" {
			return fmt.Errorf("%s answers", r.Answer.Hostname)
		}
		return nil
	})
}

// A worker that has lost the only manager learns of a new task from the other worker. The virtual machine runs this
// over IPVS.
func TestE2ECutOffWorkerFollowsAnUpdate(t *testing.T) {
	t.Parallel()
	l := upTables(t, "")
	l.cutFrom("n1")
	l.followsUpdate()
}

// A worker follows its cluster long after the managers have given it up, and its own task keeps serving.
func TestE2ECutOffWorkerFollowsItsCluster(t *testing.T) {
	long(t)
	t.Parallel()
	l := upTables(t, "")
	l.serve("edge", "n3", "--network app -p mode=host,published=8090,target=80")
	l.do("cluster update --node-down-after 5s")
	edge := portOf("n3", 8090)
	l.answeredAs("edge-0", outsideClient, edge)

	l.cutFrom("n1")
	l.awaitNode("n3", "down")
	l.followsUpdate()
	l.answeredAs("edge-0", outsideClient, edge)
	l.answeredAs("edge-0", l.box(), "edge:80")

	t.Log("new services on a new node")
	added, err := l.Add(t.Context(), false)
	l.succeeds(err)
	l.serve("api", added, "--network app -p mode=host,published=8091,target=80")
	l.answeredAs("api-0", l.box(), "api:80")
	l.answeredAs("api-0", l.box(), portOf(added, 8091))
	l.do("network create -d overlay other")
	l.serve("shop", added, "--network other -p 8081:80")
	l.answeredAs("shop-0", outsideClient, portOf("n3", 8081))

	t.Log("a tightened policy")
	l.do("service update -d --allow-from " + lab.Addr("n2").String() + " edge")
	l.refusesSoon(outsideClient, edge)
	l.answeredAs("edge-0", policyClient{node: "n2"}, edge)

	t.Log("restarts of the daemon, which only its disk can tell of these changes")
	l.succeeds(l.Stop("n2", false))
	l.succeeds(l.Stop(added, false))
	requests := l.load(50, web("n3"), "http://"+portOf("n3", 8081))
	for _, kill := range []bool{true, false} {
		l.succeeds(l.Stop("n3", kill))
		l.succeeds(l.Start(t.Context(), "n3"))
		l.awaitOutput("n3", "swarmnet diff 2>&1", "^Not compared: what the managers want now.*$") // and nothing differs
		l.reachesWeb()
		l.answeredAs("api-0", l.box(), "api:80")
		l.denied(outsideClient, edge)
	}
	tally(t, requests.replies())
	l.succeeds(l.Start(t.Context(), "n2"))
	l.succeeds(l.Start(t.Context(), added))
	l.followsUpdate()

	t.Log("a removed service")
	l.do("service rm shop")
	l.refusesSoon(outsideClient, portOf("n3", 8081))

	t.Log("the heal")
	requests = l.load(50, web("n3"))
	l.succeeds(l.Heal("n3"))
	l.awaitNode("n3", "ready")
	l.awaitRunning("edge", 1)
	l.agree("n3")
	tally(t, requests.replies())
	l.answeredAs("edge-0", policyClient{node: "n2"}, edge)
	l.denied(outsideClient, edge)
	l.followsUpdate()
}

// A manager that has lost the other managers keeps its sessions, although it has nothing new to tell.
func TestE2EWorkerOfAnIsolatedManagerFollows(t *testing.T) {
	long(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Workers: 2}), t}
	l := c.withTables("n4", "n5", "")
	hasSessionWith := func(node, managers string) {
		t.Helper()
		l.awaitOutput(node, "swarmnet network endpoints 2>&1", `session with 192\.0\.2\.`+managers+":")
	}
	l.cutFrom("n1", "n2")
	l.succeeds(l.CutPair("n4", "n3")) // with that manager, it would start no new task
	hasSessionWith("n5", "3")
	hasSessionWith("n4", "[12]")
	l.succeeds(l.CutPair("n3", "n1"))
	l.succeeds(l.CutPair("n3", "n2"))
	l.followsUpdate()
	hasSessionWith("n5", "3")
	l.awaitOutput("n5", "swarmnet doctor", "follows the gossip tables, because its manager at .* lags behind")
}

// The tables come from whichever manager leads. Those of a former leader must not take the node back.
func TestE2ECutOffWorkerFollowsANewLeader(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Workers: 2}), t}
	l := c.withTables("n4", "n5", "")
	l.cutFrom(three...)
	l.followsUpdate()

	t.Log("the leader loses its power, and returns")
	first := l.awaitLeaderOtherThan("", "n1")
	l.succeeds(l.Kill(first))
	l.manager = without(three, first)[0]
	second := l.awaitLeaderOtherThan(first, l.manager)
	l.followsUpdate()
	l.succeeds(l.Start(t.Context(), first))
	l.succeeds(l.WaitFormed(t.Context(), 4, 3, labtest.Patience(time.Minute)))

	t.Log("the next leader is demoted")
	l.manager = first
	l.mustSoon(first, "node", "demote", second)
	l.awaitLeaderOtherThan(second, first)
	l.followsUpdate()

	t.Log("the only manager is one that was a worker when the node was cut off")
	added, err := l.Add(t.Context(), true)
	l.succeeds(err)
	l.cutFrom(added)
	l.manager = added
	for _, n := range without(three, second) {
		l.mustSoon(added, "node", "demote", n)
	}
	l.awaitOutput(added, "swarmnet node ls --filter role=manager --format {{.Hostname}}:{{.ManagerStatus}}", "^"+added+":Leader$")
	l.followsUpdate()
}

// The tables have the WireGuard key of a node that joins later.
func TestE2ECutOffWorkerFollowsOnAnEncryptedNetwork(t *testing.T) {
	slow(t)
	needsWireGuard(t)
	l := upTables(t, fmt.Sprintf("--encrypted --subnet %s -o vni=%d", secretSubnet, secretVNI))
	wire := l.tap()
	l.cutFrom("n1")
	l.followsUpdate()
	added, err := l.Add(t.Context(), false)
	l.succeeds(err)
	l.serve("api", added, "--network app")
	l.answeredAs("api-0", l.box(), "api:80")
	l.sawOnlyWireGuard(wire)
}

func needsWireGuard(t *testing.T) {
	t.Helper()
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
}

func TestE2ECutOffOutboundOnlyWorkerFollows(t *testing.T) {
	slow(t)
	needsWireGuard(t)
	cfg := lab.Config{Binary: binary, Managers: 1, Workers: 1, Homes: []lab.Home{{Nodes: []string{"n3"}}}}
	l := cluster{labtest.Up(t, cfg), t}.withTables("n2", "n3", "")
	l.sh("n1", "ip route add blackhole "+lab.Addr("n3").String()) // the address of its router
	l.awaitNode("n3", "disconnected", "down")
	l.followsUpdate()
}

// The only candidate for a floating IP keeps it without a manager, and its clients get the new task.
func TestE2EFloatingIPOfACutOffWorkerFollows(t *testing.T) {
	slow(t)
	l := upTables(t, "")
	l.do("address create --ip " + front4.String() + " --constraint node.hostname==n3 front")
	front := at6(front4, 8080)
	l.answeredAs(l.webHostname(), outsideClient, front)
	l.cutFrom("n1")
	l.followsUpdate()
	l.answeredAs(l.webHostname(), outsideClient, front)
}
