package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/overlay"
)

// strangers are services with published ports and no common network, on a manager and a worker.
type strangers struct {
	policyLab
	// left and right have a task on each node, and only the ingress network. The others run on n2. mesh and host have
	// only an internal network and a port in that mode, and bridged has only the node's bridge.
	left, right         []policyClient
	mesh, host, bridged policyClient
}

// upAs starts a manager and a worker with a program. Their name server is the host outside.
func upAs(t *testing.T, program string) policyLab {
	t.Helper()
	cfg := lab.Config{Binary: binary, Managers: 1, Workers: 1, NoCluster: true, Underlay: lab.Underlay{IPv6: true}}
	c := policyLab{cluster{labtest.Up(t, cfg), t}}
	c.startAs("n1", program)
	c.startAs("n2", program)
	c.do("cluster init --node-down-after 10m")
	token := strings.TrimSpace(c.do("cluster join-token -q worker"))
	c.must("n2", "cluster", "join", "--token", token, lab.Addr("n1").String())
	return c
}

func (c policyLab) startAs(node, program string) {
	c.t.Helper()
	c.succeeds(c.StartVersion(c.t.Context(), node, program, "--dns", lab.Addr(lab.Outside).String()))
}

// upgrade restarts a daemon of upAs with this version.
func (c policyLab) upgrade(node string) {
	c.t.Helper()
	c.succeeds(c.Stop(node, false))
	c.startAs(node, binary)
	c.agree(node)
}

// upStrangers starts the services on daemons of a program.
func upStrangers(t *testing.T, program string) strangers {
	t.Helper()
	s := strangers{policyLab: upAs(t, program)}
	s.nameserver(lab.Outside, "far.example=198.51.100.7")
	s.do("network create -d overlay --internal --ipv6 back")
	s.serveOutside(lab.Outside, 9090)
	s.serveOutside("n2", 9090)

	ports := func(mode string, number int) string {
		return fmt.Sprintf("-p mode=%s,published=%d,target=80 -p mode=%[1]s,published=%[2]d,target=80,protocol=udp ", mode, number)
	}
	s.left = s.service("left", ports("ingress", 8080)+"--mode global --cap-add NET_ADMIN")
	s.right = s.service("right", ports("ingress", 8081)+"--mode global")
	s.mesh = s.service("mesh", ports("ingress", 8082)+policyOnWorker+"--network back")[0]
	s.host = s.service("host", ports("host", 8083)+policyOnWorker+"--network back")[0]
	s.bridged = s.service("bridged", policyOnWorker)[0]
	return s
}

// routeOf returns a task's gateway and its own address on the way out, for each family in which it has one.
func (s strangers) routeOf(task policyClient) (gateways, addrs []string) {
	s.t.Helper()
	for _, to := range []string{lab.Addr(lab.Outside).String(), lab.Addr6(lab.Outside).String()} {
		out, _ := s.Swarmnet(s.t.Context(), task.node, "exec", task.task, "--", "ip", "-o", "route", "get", to)
		if words := strings.Fields(out); slices.Contains(words, "via") {
			gateways = append(gateways, words[slices.Index(words, "via")+1])
			addrs = append(addrs, words[slices.Index(words, "src")+1])
		}
	}
	if len(addrs) == 0 {
		s.t.Fatalf("%v has no default route", task)
	}
	return gateways, addrs
}

// directly returns the servers of tasks at the addresses to which their published ports lead.
func (s strangers) directly(tasks ...policyClient) (out []string) {
	s.t.Helper()
	for _, task := range tasks {
		_, addrs := s.routeOf(task)
		for _, a := range addrs {
			out = append(out, net.JoinHostPort(a, "80"))
		}
	}
	return out
}

// bypasses returns, by client, the servers that it must not reach.
func (s strangers) bypasses() map[policyClient][]string {
	host := []string{overlay.HostAddr + ":9090", "[" + overlay.HostAddr6 + "]:9090"}
	out := slices.Concat(inBothFamilies(lab.Outside, 9090), host, inBothFamilies("n2", 8081))
	outOfBridge := []string{out[0], out[2], out[4]} // it has only IPv4
	return map[policyClient][]string{
		s.left[0]: s.directly(s.right[0], s.right[1], s.mesh),
		s.mesh:    slices.Concat(out, s.directly(s.right...)),
		s.host:    slices.Concat(outOfBridge, s.directly(s.bridged)),
		s.bridged: s.directly(s.host),
	}
}

// reachesNone waits until no target answers a client.
func (c policyLab) reachesNone(from policyClient, to ...string) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint(from, " to reach nothing"), func() error {
		for _, r := range c.replies(from, 100*time.Millisecond, to) {
			if r.Err == "" {
				return fmt.Errorf("%s answers it", r.URL)
			}
		}
		return nil
	})
}

// resolvesFar reports whether a task gets an address from the name server outside.
func (s strangers) resolvesFar(task policyClient) bool {
	s.t.Helper()
	return strings.Contains(s.must(task.node, "exec", task.task, "--", "swarmnet", "probe", "dns", "far.example"), "198.51.100.7")
}

// serve checks the ways that must stay open.
func (s strangers) serve() {
	s.t.Helper()
	onMesh := slices.Concat(inBothFamilies("n1", 8082), inBothFamilies("n2", 8082), inBothFamilies("n1", 8081))
	inHostMode := at6(lab.Addr("n2"), 8083)
	s.allowed(policyClient{node: lab.Outside}, append(onMesh, inHostMode)...)
	s.sees(lab.Outside, lab.Addr(lab.Outside), 3, "http://"+onMesh[0], "http://"+onMesh[2], "http://"+inHostMode)
	s.sees(lab.Outside, lab.Addr6(lab.Outside), 2, "http://"+onMesh[1], "http://"+onMesh[3])
	for _, task := range s.left { // through its own node and the other
		s.allowed(task, slices.Concat(onMesh, inBothFamilies(lab.Outside, 9090))...)
	}
	s.allowed(s.bridged, inHostMode)
	s.allowed(s.mesh, "host:80")
	s.allowed(s.host, "mesh:80")
	if !s.resolvesFar(s.left[1]) {
		s.t.Error("a task without networks cannot resolve an outside name")
	}
}

func (s strangers) areApart() {
	s.t.Helper()
	for from, to := range s.bypasses() {
		s.reachesNone(from, to...)
	}
	for _, task := range []policyClient{s.mesh, s.host} {
		if s.resolvesFar(task) {
			s.t.Errorf("%v has only an internal network, and its queries leave it", task)
		}
	}
}

// Services that share only the ingress network do not reach each other, and a published port opens no way out of
// internal networks.
func TestE2EPublishedPortsOpenNothingElse(t *testing.T) {
	t.Parallel()
	s := upStrangers(t, binary)
	s.serve()
	s.areApart()

	others := s.directly(s.right...)
	s.says("n1", "trace left "+others[0], 1, "carries only published ports")
	s.says("n2", "trace mesh "+at6(lab.Addr(lab.Outside), 9090), 1, "all networks of the source are internal")
	s.says("n2", "trace bridged "+s.directly(s.host)[0], 1, "only for its published ports")

	// The fabrics are routers on the ingress network. Neither a task's own nor another one forwards for it.
	route := func(to string, gateways []string) {
		addr, _, _ := net.SplitHostPort(to)
		gateway := gateways[min(strings.Count(addr, ":"), 1)]
		s.must("n1", "exec", s.left[0].task, "--", "ip", "route", "replace", addr, "via", gateway)
	}
	own, _ := s.routeOf(s.left[0])
	remote, _ := s.routeOf(s.left[1])
	outside := inBothFamilies(lab.Outside, 9090)
	for _, to := range others {
		route(to, own)
	}
	for _, to := range outside {
		route(to, remote)
	}
	s.denied(s.left[0], slices.Concat(others, outside)...)
}

// The tasks that the release has started stay isolated in an upgrade, and they and their connections keep running.
func TestE2EUpgradeKeepsRunningTasksIsolated(t *testing.T) {
	long(t)
	t.Parallel()
	s := upStrangers(t, releasedProgram(t, "SWARMNET_RELEASE"))
	s.serve()
	const tasks = "service ps -q --no-trunc left right mesh host bridged"
	before := s.do(tasks)
	stillHeld := s.holdConnections(policyClient{node: lab.Outside}, append(inBothFamilies("n1", 8082), at6(lab.Addr("n2"), 8083))...)
	for _, node := range []string{"n1", "n2"} {
		s.upgrade(node)
		s.serve()
	}
	s.areApart()
	stillHeld()
	if after := s.do(tasks); after != before {
		t.Errorf("the tasks were\n%sand are\n%s", before, after)
	}
}

// holdConnections opens a connection from a client to each HOST:PORT. The result checks that they all still answer.
func (c cluster) holdConnections(from policyClient, to ...string) (check func()) {
	c.t.Helper()
	var held []*background
	for _, server := range to {
		argv := strings.Fields("swarmnet probe hold --every 200ms --duration 1h --timeout 1h http://" + server)
		if from.task != "" { // exec would end with the daemon
			id := strings.TrimSpace(c.must(from.node, "inspect", "--format", "{{.ID}}", from.task))
			argv = append([]string{"nsenter", "--net=/run/swarmnet/netns/sb-" + id}, argv...)
		}
		held = append(held, c.startCommand(from.node, argv...))
	}
	check = func() {
		c.t.Helper()
		for _, b := range held {
			had := strings.Count(b.text(), "\n")
			labtest.Eventually(c.t, "a held connection to answer", func() error {
				if strings.Count(b.text(), "\n") < had+2 {
					return fmt.Errorf("it has printed %s", b.text())
				}
				return nil
			})
			tally(c.t, lines[probe.Reply](c.t, whole(b.text())))
		}
	}
	check()
	return check
}
