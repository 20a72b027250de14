package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// chaosFor is the duration of the chaos test unless $SWARMNET_SOAK gives another, as `make e2e SUITE=soak DURATION=10m SEED=7`
// does.
const chaosFor = 100 * time.Second

// TestE2EChaos takes random steps on a lab under load: it powers nodes off, stalls and drains them, cuts their links,
// makes them lose one kind of traffic in one direction, stops daemons or lets them hang, deletes rules and devices,
// creates, scales, updates and removes services, and restores backups. Now and then it repairs everything and pauses.
// Then every node must agree with its desired state, every name, virtual address and published port must answer on
// every node, and nothing may be left of removed objects. Disks hang, too, and single links between two nodes break.
// manager_chaosdata_test.go has the checks of volumes.
func TestE2EChaos(t *testing.T) {
	slow(t)
	walkChaos(t, binary, nil)
}

// With homes, their routers also get new addresses and go offline.
func TestE2EChaosWithHomes(t *testing.T) {
	slow(t)
	walkChaos(t, binary, nil, threeHomes[:2]...)
}

// walkChaos runs the steps. With clocks, it also sets those of the nodes back and forth.
func walkChaos(t *testing.T, program string, clocks *clocks, homes ...lab.Home) {
	testenv.NeedsPrograms(t, "nft", "curl", "strace")
	seed, duration := chaosOptions(t, chaosFor)
	c := newChaos(cluster{labtest.Up(t, lab.Config{Binary: program, Homes: homes}), t}, seed)
	for end := time.Now().Add(duration); time.Now().Before(end); {
		for range 3 + c.rand.IntN(8) {
			c.step()
			if homes != nil && c.rand.IntN(3) == 0 {
				c.upsetRouter()
			}
			if clocks != nil && c.rand.IntN(3) == 0 {
				node, wrong := c.pick(threeNodes), time.Duration(c.rand.IntN(121)-60)*time.Minute
				c.say("the clock of %s is off by %v", node, wrong)
				c.succeeds(clocks.set(node, wrong))
			}
		}
		c.quiet()
		if c.rand.IntN(4) == 0 {
			c.restore()
		}
	}
	c.clear()
	t.Logf("%d steps, %d quiet moments; of %s", c.steps, c.moments, c.loads())
}

// chaosOptions returns the seed and the duration of a random walk. `make e2e SUITE=soak DURATION=10m` overrides the duration.
func chaosOptions(t *testing.T, duration time.Duration) (uint64, time.Duration) {
	t.Helper()
	if s := os.Getenv("SWARMNET_SOAK"); s != "" {
		d, err := time.ParseDuration(s)
		if err != nil {
			t.Fatal(err)
		}
		duration = d
	}
	t.Logf("DURATION=%s", duration)
	return seeds.First(t), duration
}

// chaos is the random walk and its model. Its decisions depend only on the seed and the model, never on observations
// or timing.
type chaos struct {
	cluster
	nodes          []string // threeNodes, which are the managers and get the requests, and those of homes
	rand           *rand.Rand
	began          time.Time
	log            []string
	steps, moments int

	services map[string]chaosService
	made     int
	// ails is the node with a fault, if any. Only one node has a fault at a time, so that the others keep a quorum.
	ails string
	how  outage
	cure func()
	load *background

	drained string // the node that is drained, if any
	kept    []*keptSlot
}

type chaosService struct{ replicas, port int }

func newChaos(c cluster, seed uint64) *chaos {
	x := &chaos{cluster: c, rand: rand.New(rand.NewPCG(seed, 25)), began: time.Now(), services: map[string]chaosService{}}
	c.t.Cleanup(func() {
		if c.t.Failed() {
			c.t.Logf("SEED=%d; the steps:\n%s", seed, strings.Join(x.log, "\n"))
		}
	})
	all, err := c.Nodes()
	c.succeeds(err)
	for _, n := range all[:len(all)-1] { // the last one is outside
		x.nodes = append(x.nodes, n.Name)
	}
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	for _, n := range x.nodes {
		c.must(n, "run", "-d", "--restart", "always", "--name", "client-"+n, "--network", "app", "--", "sleep", "1000000")
	}
	x.create()
	x.createKept()
	x.createEverywhere()
	c.sh("n1", createLAN("")+"; swarmnet service create --name fixed --network lan,ip=192.0.2.53 --network app "+
		"--fence-after 10s --stop-grace-period 1s --restart-delay 100ms -- swarmnet whoami")
	x.quiet()
	x.load = c.start(lab.Outside, "probe", "load", "--rate", "40", "--duration", "24h", "--timeout", clientTimeout, x.url("n1", x.services["s1"]), x.url("n2", x.services["s1"]), x.url("n3", x.services["s1"]))
	return x
}

func (c *chaos) say(format string, args ...any) {
	c.log = append(c.log, fmt.Sprintf("%7.2fs ", time.Since(c.began).Seconds())+fmt.Sprintf(format, args...))
}

func (c *chaos) url(node string, s chaosService) string {
	return fmt.Sprintf("http://%s:%d", lab.Addr(node), s.port)
}

// healthy returns the nodes without a fault.
func (c *chaos) healthy() []string {
	return slices.DeleteFunc(slices.Clone(threeNodes), func(n string) bool { return n == c.ails })
}

func (c *chaos) pick(list []string) string { return list[c.rand.IntN(len(list))] }

// step takes one random step.
func (c *chaos) step() {
	c.t.Helper()
	c.steps++
	switch n := c.rand.IntN(100); {
	case n < 16:
		c.meddle()
	case n < 22:
		c.loseDisk()
	case n < 33:
		c.ail()
	case n < 39:
		c.losePackets()
	case n < 45:
		c.cutPair()
	case n < 55:
		c.mend()
	case n < 63:
		c.drain()
	case n < 68:
		c.updateKept()
	case n < 78:
		c.scale()
	case n < 85:
		c.update()
	case n < 93:
		c.create()
	default:
		c.remove()
	}
	time.Sleep(time.Duration(c.rand.IntN(700)) * time.Millisecond) // a random pause, so that the steps meet every phase of earlier ones
}

// control runs a command that changes the cluster, on a healthy manager. It repeats the command until it succeeds,
// because the leader may change at any time.
func (c *chaos) control(args ...string) {
	c.t.Helper()
	nodes := c.healthy()
	first := c.rand.IntN(len(nodes))
	c.say("%s", strings.Join(args, " "))
	tries := 0
	labtest.Eventually(c.t, "a manager to take "+strings.Join(args, " "), func() error {
		node := nodes[(first+tries)%len(nodes)]
		tries++
		_, err := c.Swarmnet(c.t.Context(), node, args...)
		if err != nil && tries > 1 && (strings.Contains(err.Error(), "exists") || args[1] == "rm" && strings.Contains(err.Error(), "no service")) {
			return nil // the first attempt succeeded
		}
		return err
	})
}

func (c *chaos) names() []string { return slices.Sorted(maps.Keys(c.services)) }

func (c *chaos) create() {
	c.t.Helper()
	if len(c.services) >= 4 {
		return
	}
	c.made++
	name, s := fmt.Sprint("s", c.made), chaosService{1 + c.rand.IntN(4), 8000 + c.made}
	c.services[name] = s
	c.control("service", "create", "-d", "--name", name, "--replicas", fmt.Sprint(s.replicas), "--network", "app", "--publish", fmt.Sprintf("%d:80", s.port), "--stop-grace-period", "2s",
		"--restart-delay", "100ms", "--", "swarmnet", "whoami")
}

func (c *chaos) scale() {
	c.t.Helper()
	name := c.pick(c.names())
	s := c.services[name]
	s.replicas = 1 + c.rand.IntN(5)
	c.services[name] = s
	c.control("service", "scale", "-d", fmt.Sprintf("%s=%d", name, s.replicas))
}

func (c *chaos) update() {
	c.t.Helper()
	order := c.pick([]string{"start-first", "stop-first"})
	name := c.pick(append(c.names(), "fixed"))
	c.control("service", "update", "-d", "--update-order", order, "--update-delay", "0s", "--force", name)
}

// remove removes a service, but never the first one, which gets requests all the time.
func (c *chaos) remove() {
	c.t.Helper()
	names := slices.DeleteFunc(c.names(), func(n string) bool { return n == "s1" })
	if len(names) == 0 {
		return
	}
	name := c.pick(names)
	delete(c.services, name)
	c.control("service", "rm", name)
}

// meddle damages the network state of a node that has power.
func (c *chaos) meddle() {
	c.t.Helper()
	kinds := append(slices.Sorted(maps.Keys(meddlers)), "unmount-fabric")
	if os.Getenv(labtest.BalancerEnv) == "ipvs" {
		kinds = append(kinds, slices.Sorted(maps.Keys(ipvsMeddlers))...)
	}
	kind, seed, nodes := c.pick(kinds), c.rand.Uint64(), c.nodes
	if c.how == powerCut || c.how == stall {
		nodes = c.healthy()
	}
	node := c.pick(nodes)
	exe, err := os.Executable()
	if err != nil {
		c.t.Fatal(err)
	}
	if kind == "unmount-fabric" && (c.how == daemonKilled || c.how == daemonStopped) && node == c.ails {
		return // without a daemon and processes, nothing holds the namespace, and it disappears as in a power failure
	}
	r, err := c.Run(c.t.Context(), node, exe, meddleArg, kind, fmt.Sprint(seed))
	c.say("on %s: %s%s", node, strings.TrimSpace(r.Stdout), r.Stderr)
	if err != nil || r.Code != 0 {
		c.t.Fatalf("%s on %s: %v %+v", kind, node, err, r)
	}
}

// ail causes a fault on one of the healthy nodes.
func (c *chaos) ail() {
	c.t.Helper()
	faults := append(slices.Clone(outages), daemonHung)
	node, how := c.pick(c.nodes), faults[c.rand.IntN(len(faults))]
	if c.ails != "" {
		return
	}
	c.say("%s of %s", how, node)
	c.ails, c.how, c.cure = node, how, c.suffer(node, how)
	if how == powerCut {
		c.mayEnd(node)
	}
}

// upsetRouter gives a home a new address, or takes it offline.
func (c *chaos) upsetRouter() {
	c.t.Helper()
	home := c.pick(c.Homes())
	if c.rand.IntN(2) == 0 || c.ails != "" {
		c.say("%s gets a new address", home)
		c.succeeds(c.Renumber(home))
		return
	}
	c.say("%s goes offline", home)
	c.ails, c.how, c.cure = home, linkCut, c.suffer(home, linkCut)
}

// loseDisk lets the disk of a healthy node hang, until another node leads without it.
func (c *chaos) loseDisk() {
	c.t.Helper()
	node := c.pick(threeNodes)
	if c.ails != "" {
		return
	}
	c.say("the disk of %s hangs", node)
	c.ails, c.how, c.cure = node, "hung disk", c.hangDisk(node)
	c.control("node", "update", "--label-add", fmt.Sprint("hung=", c.steps), node)
	c.awaitLeaderOtherThan(node, c.healthy()[0])
}

// losePackets makes a healthy node lose packets. The others must soon answer every request again.
func (c *chaos) losePackets() {
	c.t.Helper()
	node, l := c.pick(threeNodes), randomLoss(c.rand)
	if c.ails != "" {
		return
	}
	c.ails, c.how, c.cure = node, outage(l.String()), c.lose(node, l)
	c.say("%s loses %s", node, l)
	c.say("the others answer after %v", c.awaitServed(c.healthy()...).Round(time.Millisecond))
}

// cutPair breaks the link between two managers. The third reaches both, so every node must get a new task.
func (c *chaos) cutPair() {
	c.t.Helper()
	node := c.pick(threeNodes)
	if c.ails != "" {
		return
	}
	peer := another(node)
	c.say("the link between %s and %s breaks", node, peer)
	c.succeeds(c.CutPair(node, peer))
	c.ails, c.how, c.cure = node, "broken link", func() { c.succeeds(c.HealPair(node, peer)) }
	mark := fmt.Sprint("cut", c.steps)
	c.control("service", "create", "-d", "--name", mark, "--mode", "global", "--", "sleep", "1d")
	for _, n := range threeNodes {
		if n != c.drained {
			c.awaitOutput(n, "swarmnet ps", mark+`\.`)
		}
	}
	c.control("service", "rm", mark)
}

func (c *chaos) mend() {
	c.t.Helper()
	if c.ails == "" {
		return
	}
	c.say("mend %s", c.ails)
	c.cure()
	c.ails, c.how = "", ""
}

// quiet repairs all faults, waits until the cluster has recovered, and checks everything.
func (c *chaos) quiet() {
	c.t.Helper()
	c.mend()
	if c.drained != "" {
		c.drain()
	}
	c.moments++
	began := time.Now()
	if err := c.WaitFormed(c.t.Context(), len(c.nodes), 3, 60*time.Second); err != nil {
		c.t.Fatal(err)
	}
	for _, name := range c.names() {
		labtest.Eventually(c.t, fmt.Sprintf("%s to have %d tasks", name, c.services[name].replicas), func() error { return c.converged(name) })
	}
	c.checkKept()
	c.awaitRunning("plain", len(c.nodes))
	c.awaitRunning("secret", len(c.nodes))
	c.awaitRunning("fixed", 1)
	c.answers("http://192.0.2.53")
	c.awaitServed(threeNodes...)
	formed := time.Since(began)
	agreed := c.agree(c.nodes...)
	for _, name := range c.names() {
		for _, n := range threeNodes {
			labtest.Eventually(c.t, name+" to answer through "+n, func() error { return answerAll(c.ask(5, c.url(n, c.services[name])), name) })
		}
		for _, n := range c.nodes {
			labtest.Eventually(c.t, name+" to answer to the sandbox on "+n, func() error {
				r, err := c.Run(c.t.Context(), n, "swarmnet", "exec", "client-"+n, "--", "swarmnet", "probe", "ask", "--count", "5", "http://"+name)
				if err != nil || r.Code != 0 {
					return fmt.Errorf("%v %s", err, r.Stderr)
				}
				return answerAll(decode[[]probe.Reply](c.t, r.Stdout), name)
			})
		}
	}
	for _, n := range c.nodes {
		labtest.Eventually(c.t, "nothing to be left on "+n, func() error { return c.leaks(n) })
	}
	c.agree(c.nodes...)
	c.say("quiet: whole after %v, agreed after another %v, all answer after %v", formed.Round(time.Millisecond), agreed.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
}

func answerAll(replies []probe.Reply, service string) error {
	for _, r := range replies {
		if r.Err != "" || r.Answer.Service != service {
			return fmt.Errorf("%s: %s %s", r.URL, r.Err, r.Answer.Service)
		}
	}
	return nil
}

// converged reports whether a service has the right number of tasks, all of them running, and no update in progress.
func (c *chaos) converged(name string) error {
	out, err := c.Swarmnet(c.t.Context(), "n1", "service", "ps", name, "--format", "json")
	if err != nil {
		return err
	}
	running, others := 0, []string{}
	for _, r := range lines[taskRow](c.t, out) {
		switch {
		case r.running():
			running++
		case r.DesiredState == "Running" || strings.HasPrefix(r.CurrentState, "Running"):
			others = append(others, fmt.Sprintf("%+v", r))
		}
	}
	if running != c.services[name].replicas || len(others) > 0 {
		return fmt.Errorf("%d run, and there are %v", running, others)
	}
	return nil
}

// leaks compares the namespaces, mounts, ports and shims on a node with the sandboxes that run there.
func (c *chaos) leaks(node string) error {
	out, err := c.Swarmnet(c.t.Context(), node, "ps", "-q", "--no-trunc")
	if err != nil {
		return err
	}
	boxes := len(strings.Fields(out))
	const count = `set -- /run/swarmnet/netns/sb-*; [ -e "$1" ] && echo netns $# || echo netns 0
echo mounts $(grep /run/swarmnet/netns/ /proc/self/mountinfo | grep -vc /crypt)
echo ports $(nsenter --net=/run/swarmnet/netns/fabric ip -o link | grep -c '^[0-9]*: ve')
echo shims $(grep -c ' 00010000 0005 .*/shim.sock$' /proc/net/unix) # listening; containers share a process
true`
	r, err := c.Run(c.t.Context(), node, "sh", "-c", count)
	if err != nil || r.Code != 0 {
		return fmt.Errorf("%v %+v", err, r)
	}
	want := fmt.Sprintf("netns %d\nmounts %d\nports %d\nshims %d\n", boxes, boxes+1, boxes, boxes)
	if r.Stdout != want {
		return fmt.Errorf("of %d sandboxes there are\n%swant\n%s", boxes, r.Stdout, want)
	}
	return nil
}

// clear removes everything and checks that nothing is left.
func (c *chaos) clear() {
	c.t.Helper()
	c.load.stop()
	<-c.load.done
	c.control(slices.Concat([]string{"service", "rm", "plain", "secret", "fixed"}, c.names(), c.keptServices())...)
	c.mustSoon("n1", "network", "rm", "secret")
	for _, n := range c.nodes {
		c.must(n, "rm", "-f", "client-"+n)
	}
	for _, n := range c.nodes {
		labtest.Eventually(c.t, "nothing to be left on "+n, func() error {
			if err := c.leaks(n); err != nil {
				return err
			}
			r, err := c.Run(c.t.Context(), n, "nsenter", "--net=/run/swarmnet/netns/fabric", "ip", "-o", "link")
			// lo, uplink, and the two links of the ingress network; with homes also those of its encrypted twin
			if err == nil && strings.Count(r.Stdout, "\n") != 4+2*min(len(c.Homes()), 1) {
				err = fmt.Errorf("the fabric has\n%s", r.Stdout)
			}
			return err
		})
	}
	c.agree(c.nodes...)
}

// loads counts the requests that were sent during the whole test. Some must fail, because each goes to one node,
// which may have no power.
func (c *chaos) loads() string {
	failed, all := 0, lines[probe.Reply](c.t, whole(c.load.text()))
	for _, r := range all {
		if r.Err != "" {
			failed++
		}
	}
	if len(all) == 0 || failed == len(all) {
		c.t.Errorf("%d of %d requests failed", failed, len(all))
	}
	return fmt.Sprintf("%d requests %d failed", len(all), failed)
}
