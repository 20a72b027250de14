package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

const routedURL = "http://" + routedIP + ":8080"

// routedLab is a cluster in the lab's cloud with the routed address front. The host outside runs the provider's API.
type routedLab struct {
	cluster
	provider *hetzner
	hook     string
}

func serverOf(node string) int { return int(lab.Addr(node).As4()[3]) }

func upRouted(t *testing.T, managers int) routedLab {
	api := lab.Addr(lab.Outside).String() + ":8000"
	c := routedLab{provider: newHetzner(), hook: hetznerHook(t, "http://"+api)}
	cfg := lab.Config{Binary: binary, Managers: managers, Workers: 3 - managers, Cloud: true}
	c.cluster = cluster{labtest.Up(t, cfg), t}
	c.provider.route = c.route
	server := &http.Server{Handler: c.provider}
	go server.Serve(c.listenOn(lab.Outside, api))
	t.Cleanup(func() { server.Close() })

	create := []string{"address", "create", "--routed", "--ip", routedIP, "front"}
	c.refused("n1", 1, []string{"has no floating-hook"}, create...)
	for _, n := range three {
		c.succeeds(c.Stop(n, false))
		c.boot(n)
	}
	c.refused("n1", 1, []string{"--interface"}, create...)
	c.must("n1", append(create, "--interface", "eth0")...)
	c.sh("n1", "swarmnet service create --name web --mode global --publish 8080:80 -- swarmnet whoami")
	c.answers(routedURL)
	return c
}

func (c routedLab) boot(node string) {
	c.startDaemon(node, "--floating-hook", c.hook)
	c.awaitMetrics([]string{node}, "agent_connected = 1")
}

// route makes the host outside and the gateways send the IP to a server. The lab's supervisor holds the namespaces of
// the gateways open.
func (c routedLab) route(server int) {
	node := fmt.Sprint("n", server)
	replace := []string{"route", "replace", routedIP, "via"}
	_, err := c.Run(c.t.Context(), lab.Outside, "ip", "route", "replace", routedIP, "via", lab.Addr(node).String())
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", c.SupervisorPID()))
	for _, file := range slices.DeleteFunc(files, notANamespace) {
		err = errors.Join(err, netns.Do(file, func() error {
			if _, err := net.InterfaceByName("inside"); err != nil {
				return nil // no gateway
			}
			via := lab.Addr(node)
			own, _ := net.InterfaceAddrs()
			if strings.Contains(fmt.Sprint(own), via.String()+"/") {
				via = lab.CloudAddr(node)
			}
			return exec.Command("ip", append(replace, via.String())...).Run()
		}))
	}
	if err != nil && c.t.Context().Err() == nil {
		c.t.Errorf("cannot route to %s: %v", node, err)
	}
}

func notANamespace(file string) bool {
	target, _ := os.Readlink(file)
	return !strings.HasPrefix(target, "net:")
}

// servedBy waits until the provider routes to one of some nodes, and that answers.
func (c routedLab) servedBy(nodes ...string) (holder string) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint("a route to one of ", nodes), func() error {
		c.provider.locked(func() { holder = fmt.Sprint("n", c.provider.servers[slices.Index(hetznerIPs, routedIP)+1]) })
		if !slices.Contains(nodes, holder) {
			return fmt.Errorf("it leads to %s", holder)
		}
		return nil
	})
	c.answers(routedURL)
	return holder
}

func (c routedLab) moveTo(node string) {
	c.t.Helper()
	c.mustSoon("n1", "address", "move", "front", node)
	c.servedBy(node)
}

func (c routedLab) runs(node string) (n int) {
	c.provider.locked(func() { n = c.provider.runs[serverOf(node)] })
	return n
}

func (c routedLab) awaitRepeat(node string) {
	c.t.Helper()
	before := c.runs(node)
	labtest.Eventually(c.t, "a repeat of the hook on "+node, func() error {
		if c.runs(node) == before {
			return errors.New("it has not run")
		}
		return nil
	})
}

func (c routedLab) setFault(node, fault string) {
	c.provider.locked(func() { c.provider.faults[serverOf(node)] = fault })
}

// cutFromCluster leaves a node its way to the provider and to clients. Its other packets vanish without an error.
func (c routedLab) cutFromCluster(node string) (heal func()) {
	c.sh(node, "ip neigh replace 10.0.9.9 lladdr 02:00:00:00:09:09 dev eth0; "+
		"ip route add 10.0.0.0/24 via 10.0.9.9 dev eth0 onlink")
	return func() { c.sh(node, "ip route del 10.0.0.0/24") }
}

func (c routedLab) awaitRelease(node string) {
	c.t.Helper()
	c.awaitOutput(node, "ip -o address show to "+routedIP+" | wc -l", "^0")
}

func TestE2ERoutedSurvivesPowerCuts(t *testing.T) {
	slow(t)
	c := upRouted(t, 3)
	for _, role := range []string{"a follower", "the leader"} {
		holder := c.awaitLeaderOtherThan("", "n1")
		if role == "a follower" {
			holder = without(three, holder)[0]
		}
		c.moveTo(holder)
		began := time.Now()
		c.succeeds(c.Kill(holder))
		next := c.servedBy(without(three, holder)...)
		t.Logf("served again %.1f s after the power cut of %s", time.Since(began).Seconds(), role)

		runs := c.runs(holder)
		c.boot(holder)
		c.awaitRepeat(next)
		c.awaitRelease(holder)
		if c.runs(holder) != runs {
			t.Fatalf("%s has run its hook after its boot", holder)
		}
	}
}

func TestE2ERoutedIsNeverStolen(t *testing.T) {
	slow(t)
	c := upRouted(t, 3)
	leader := c.awaitLeaderOtherThan("", "n1")
	others := without(three, leader)
	c.moveTo(others[0])
	c.moveTo(leader) // its first repeat is due while it is cut off
	heal := c.cutFromCluster(leader)
	holder := c.servedBy(others...)
	candidate := without(others, holder)[0]
	runs := c.runs(leader) + c.runs(candidate)
	c.awaitRepeat(holder)

	healCandidate := c.cutFromCluster(candidate)              // no quorum is left
	c.awaitMetrics(three, `gossip_members{state="dead"} = 6`) // two on each
	c.succeeds(c.Stop(holder, true))
	c.startDaemon(holder, "--floating-hook", c.hook)
	c.awaitMetrics([]string{holder}, `floating_held{address="front"} = 1`)
	c.servedBy(holder)
	if c.runs(leader)+c.runs(candidate) != runs {
		t.Fatal("a node has run its hook while it was cut off")
	}

	runs = c.runs(leader)
	healCandidate()
	c.awaitMetrics(others, "agent_connected = 2") // one on each
	heal()
	c.awaitRelease(leader)
	if c.runs(leader) != runs {
		t.Fatal("the former holder has run its hook at its return")
	}
	c.servedBy(others...)
}

func TestE2ERoutedWithFaultyHooks(t *testing.T) {
	slow(t)
	c := upRouted(t, 1)
	c.moveTo("n1")
	clients := &frontClients{c: c.cluster, load: c.load(labtest.Load(20), routedURL)}
	c.setFault("n2", "unauthorized")
	c.refused("n1", 1, []string{"stays on node n1", "n2: ", "the mock says unauthorized"},
		"address", "move", "front", "n2")
	c.sh("n1", "swarmnet address ls", "n2: its floating-hook failed: unauthorized")
	c.setFault("n3", "hang")
	c.refused("n1", 1, []string{"stays on node n1", "n3: ", "killed after 30s"}, "address", "move", "front", "n3")
	clients.goOn("two failed moves")

	c.setFault("n1", "gateway") // until doctor has looked
	c.awaitRelease("n3")
	c.provider.locked(func() { c.provider.assign(c.provider.actions[len(c.provider.actions)-1]) }) // that of n3, late
	c.diagnoses("n2", 1, "floating .*n2 reaches n1 at its node address, but not at this floating IP")
	c.setFault("n1", "")
	c.servedBy("n1")

	c.setFault("n2", "")
	c.moveTo("n2")
}

func TestE2ERoutedInPlannedChanges(t *testing.T) {
	slow(t)
	c := upRouted(t, 1)
	c.moveTo("n2")
	for _, n := range []string{"n2", "n3"} {
		c.diagnoses(n, 0, "front is routed, and answers probes")
	}
	c.healthy("n1")
	c.agree(three...)
	c.sh("n1", "swarmnet address ls --format '{{.Holder}} {{.Routed}} [{{.Problem}}]'", "n2 true []")
	c.sh("n1", "swarmnet address inspect --format '{{.Spec.Routed}} {{.Grant.Done}}' front", "true true")
	c.sh("n1", "swarmnet trace web "+routedIP+":8080", "front is routed to node n2")
	c.sh("n1", "swarmnet service create --name shop --constraint node.role==manager "+
		"--publish published=443,target=80,ip="+routedIP+" -- swarmnet whoami")
	c.answers("http://" + routedIP + ":443")
	c.awaitOutput("n1", "swarmnet flows", "shop")

	runs := c.runs("n1") + c.runs("n3")
	c.succeeds(c.Stop("n2", false))
	c.servedBy("n2")
	c.boot("n2")
	c.awaitMetrics([]string{"n2"}, `floating_held{address="front"} = 1`)
	c.must("n1", "node", "update", "--availability", "pause", "n1")
	if c.runs("n1")+c.runs("n3") != runs {
		t.Error("a restart of the daemon has moved the address")
	}
	c.must("n1", "node", "update", "--availability", "drain", "n2")
	c.servedBy("n3")
	c.awaitRelease("n2")
	c.must("n1", "node", "update", "--availability", "active", "n1")
	c.must("n3", "daemon", "shutdown")
	c.servedBy("n1")
	c.sh("n1", "swarmnet service rm shop; swarmnet address rm front")
	c.awaitRelease("n1")
}
