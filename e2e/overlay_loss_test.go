package e2e

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// loss is a node's loss of one kind of traffic in one direction.
type loss struct {
	traffic, way string
	sizes        string // of the packets that are lost
}

var (
	lossPorts = map[string]int{"VXLAN": 4789, "WireGuard": 51820, "gossip": 7946, "API": 4747}
	lossHooks = map[string]string{
		"in": "prerouting priority -500; iifname", "out": "postrouting priority 500; oifname",
	}
	lossSizes = map[string]string{"all": "0-65535", "small": "0-250", "middle": "500-1000", "large": "1100-65535"}
)

func allLosses() (out []loss) {
	for _, traffic := range []string{"VXLAN", "WireGuard", "gossip", "API"} {
		for _, way := range []string{"in", "out"} {
			for _, sizes := range []string{"all", "small", "middle", "large"} {
				out = append(out, loss{traffic, way, sizes})
			}
		}
	}
	return out
}

func randomLoss(r *rand.Rand) loss { return allLosses()[r.IntN(len(allLosses()))] }

func (l loss) String() string { return l.traffic + " " + l.way + " " + l.sizes }

// lose begins a loss on a node, and returns the function that ends it.
func (c cluster) lose(node string, l loss) (end func()) {
	c.t.Helper()
	c.succeeds(c.Narrow(node, lab.DefaultMTU)) // so that packets have their sizes on the wire
	c.sh(node, fmt.Sprintf(`nft -f - <<END
table inet loss {
	chain ports { meta l4proto { tcp, udp } th dport %[1]d drop; meta l4proto { tcp, udp } th sport %[1]d drop; }
	chain sizes { type filter hook %[2]s eth0 meta length %[3]s jump ports; }
}
END`, lossPorts[l.traffic], lossHooks[l.way], lossSizes[l.sizes]))
	return func() {
		c.t.Helper()
		c.sh(node, "nft delete table inet loss")
	}
}

// createEverywhere creates the global services plain at port 8090 and secret at port 8091, on networks of these names.
func (c cluster) createEverywhere() {
	c.t.Helper()
	c.sh("n1", `swarmnet network create -d overlay --attachable plain
		swarmnet network create -d overlay --attachable --opt encrypted secret
		create="swarmnet service create --mode global --restart-delay 100ms"
		$create --name plain --network plain -p 8090:80 -- swarmnet whoami
		$create --name secret --network secret -p 8091:80 -- swarmnet whoami`)
}

// awaitServed waits until the nodes answer many requests to both services in a row, with packets of many sizes.
func (c cluster) awaitServed(nodes ...string) time.Duration {
	c.t.Helper()
	argv := []string{"curl", "-qsSf", "--noproxy", "*", "--fail-early", "--max-time", "2", "-H", "Connection: close"}
	for _, n := range nodes {
		url := fmt.Sprintf("http://%s:[8090-8091]/bytes/{1,600,5000}?[1-4]", lab.Addr(n))
		argv = append(argv, url, url+strings.Repeat("x", 600), url+strings.Repeat("x", 3000))
	}
	return labtest.Eventually(c.t, fmt.Sprint(nodes, " to answer all requests"), func() error {
		r, err := c.Run(c.t.Context(), lab.Outside, argv...)
		if err == nil && r.Code != 0 {
			err = fmt.Errorf("%s", r.Stderr)
		}
		return err
	})
}

// awaitSpread waits until a node leads a published port to this number of tasks.
func (c cluster) awaitSpread(node string, port, tasks int) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint(node, " to use ", tasks, " tasks"), func() error {
		replies := c.must(lab.Outside, "probe", "ask", "--timeout", "1s", "--count", "30", web80(node, port))
		return answeredBy(replies, tasks)
	})
}

func TestE2EDeadDataPath(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft", "curl")
	c := clusterWithFlags(t, "--metrics-addr", "127.0.0.1:9747")
	c.createEverywhere()
	c.box("box", "--network", "plain")
	end := c.lose("n3", loss{"VXLAN", "in", "all"})
	t.Logf("all nodes answer after %v", c.awaitServed(threeNodes...))
	c.awaitOutput("n1", "swarmnet node ls 2>&1 | grep Warning", `^Warning: the data path is cut off on "n3": `+
		`VXLAN packets \(4789/udp\) to or from n1, n2 are lost.*$`)
	c.diagnoses("n3", 1, `node wrong n3 .* between it and n1, n2 fail on 4789/udp \(VXLAN\)`)
	c.awaitOutput("n3", "swarmnet doctor --local", "data-path +wrong +VXLAN packets .* n1, n2 are lost")
	c.awaitMetrics([]string{"n1"}, `data_path_unreached_nodes{path="vxlan"} = 1`,
		`data_path_unreached_nodes{path="wireguard"} = 0`)
	if err := answeredBy(c.inside("box", "swarmnet", "probe", "ask", "--count", "40", "http://plain"), 2); err != nil {
		t.Error(err)
	}
	if got := c.resolve("box", "tasks.plain").Answers; len(got) != 2 {
		t.Errorf("tasks.plain is %v", got)
	}
	c.bash("n1", "swarmnet service create --name more --replicas 3 -p 8092:80 -- swarmnet whoami 2>&1",
		"answering on 2 of 3 nodes", "on n3 the data path is cut off")
	c.bash("n1", "swarmnet service create --name near --network host -- sleep 1d 2>&1", "answering on 3 of 3 nodes")
	end()
	c.awaitSpread("n1", 8090, 3)
	c.awaitScript(script{node: "n1", text: "swarmnet node ls 2>&1", lacks: "Warning"})

	t.Log("one way between two nodes")
	c.sh("n3", fmt.Sprintf("nft add table inet one '{ chain c { type filter hook input priority 0; "+
		"ip saddr %s udp dport 51820 drop; }; }'", lab.Addr("n1")))
	c.awaitSpread("n1", 8091, 2)
	c.awaitSpread("n1", 8090, 3)
	c.awaitSpread("n2", 8091, 3)
	c.awaitOutput("n1", "swarmnet node ls 2>&1", `on "n1", WireGuard packets \(51820/udp\) to or from n3 are lost`)
}

// TestE2EOneWayLoss takes each loss in turn. With -v it tells how long the other nodes failed requests.
func TestE2EOneWayLoss(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft", "curl")
	for _, l := range allLosses() {
		t.Run(l.String(), func(t *testing.T) {
			t.Parallel()
			c := up(t)
			c.createEverywhere()
			c.awaitServed(threeNodes...)
			load := c.load(40, web80("n1", 8090), web80("n1", 8091), web80("n2", 8090), web80("n2", 8091))
			began := time.Now()
			c.lose("n3", l)
			served := c.awaitServed("n1", "n2")
			load.row(time.Now(), labtest.Load(400)) // long enough for the managers to give up a node
			c.awaitServed("n1", "n2")
			var failing time.Duration
			for _, r := range load.replies() {
				if r.Err != "" {
					failing = r.At.Sub(began)
				}
			}
			t.Logf("the last small request that failed began after %v; all sizes passed after %v", failing, served)
		})
	}
}

// Peers that only read would wait for ever: a task on a dead node closes nothing.
func TestE2EConnectionsToDeadTasksAreReset(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	c.sh("n1", `swarmnet network create -d overlay --attachable --ipv6 app
		swarmnet node update --availability pause n1; swarmnet node update --availability pause n2
		create="swarmnet service create --network app --on-node-loss replace"
		$create --name db -p 8080:80 -- swarmnet whoami
		$create --name kept -p 8081:80 --keep-addresses -- swarmnet whoami
		swarmnet node update --availability active n2`)
	c.box("box", "--network", "app")
	exe, err := os.Executable()
	c.succeeds(err)
	readers := map[string]*background{}
	read := func(from, to string) {
		argv := []string{exe, readArg, to}
		node := from
		if from == "box" {
			node, argv = "n1", append([]string{"swarmnet", "exec", "box", "--"}, argv...)
		}
		b := c.startCommand(node, argv...)
		labtest.Eventually(t, from+" to get an answer of "+to, func() error { return says(b, "node=n3") })
		readers[from+" to "+to] = b
	}
	for i, name := range []string{"db", "kept"} {
		for _, host := range []string{name, "tasks." + name} {
			for _, family := range []string{"A", "AAAA"} {
				read("box", net.JoinHostPort(c.resolve("box", host, "--type", family).Answers[0], "80"))
			}
		}
		read(lab.Outside, fmt.Sprintf("%s:%d", lab.Addr("n1"), 8080+i))
		read("n1", fmt.Sprintf("127.0.0.1:%d", 8080+i))
		read("box", fmt.Sprintf("%s:%d", lab.Addr("n1"), 8080+i))
	}
	killed := time.Now()
	c.succeeds(c.Kill("n3"))
	for name, b := range readers {
		labtest.Eventually(t, "a reset for "+name, func() error { return says(b, "reset by peer") })
	}
	t.Logf("all were reset after %v", time.Since(killed))
}

const readArg = "read-for-ever"

// readMain sends one request and then only reads, without keepalives.
func readMain(addr string) (err error) {
	conn, err := (&net.Dialer{KeepAlive: -1}).Dial("tcp", addr)
	if err == nil {
		fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		_, err = io.Copy(os.Stdout, conn)
	}
	return err
}

func says(b *background, text string) error {
	if got := b.text(); !strings.Contains(got, text) {
		return fmt.Errorf("it says %q", got)
	}
	return nil
}
