package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// environments have one manager, and the workers n2 and n3.
var environments = map[string]lab.Config{
	"slow homes":   {Homes: twoHomes, Line: labtest.SlowLine},
	"slow workers": {Managers: 1, Workers: 2, Line: labtest.SlowLine},
	"pppoe":        {Homes: []lab.Home{{Nodes: []string{"n2"}, PPPoE: true}, {Nodes: []string{"n3"}}}},
	"cloud":        {Managers: 1, Workers: 2, Cloud: true},
	"cloud, homes": {Homes: twoHomes, Cloud: true},
}

// inEachEnvironment runs a test on a cluster of each environment, side by side.
func inEachEnvironment(t *testing.T, test func(c cluster, name string)) {
	for name, config := range environments {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config.Binary = binary
			test(cluster{labtest.Up(t, config), t}, name)
		})
	}
}

// oneHome returns a cluster of a manager and n2 in a home, where the service web runs.
func oneHome(t *testing.T) cluster {
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Homes: []lab.Home{{Nodes: []string{"n2"}}}}), t}
	c.sh("n1", `swarmnet service create --name web -p 8080:80 --constraint node.hostname==n2 --update-monitor 1ms \
		-- swarmnet whoami`)
	c.answers(web("n1"))
	return c
}

// neverDown fails the test if the managers have given up a node.
func (c cluster) neverDown() {
	c.t.Helper()
	c.lacks("n1", pastEvents+"-f type=node --format '{{.Summary}}'", "down")
}

func download(url string, octets int) string {
	return fmt.Sprintf("swarmnet probe fetch --octets %d %s/bytes/%d", octets, url, octets)
}

func TestE2ELines(t *testing.T) {
	slow(t)
	inEachEnvironment(t, func(c cluster, name string) {
		c.sh("n1", `swarmnet network create -d overlay app
			swarmnet service create --name web --network app -p 8080:80 --replicas 2 --update-monitor 1ms \
				--constraint node.role==worker -- swarmnet whoami`)
		switch name {
		case "pppoe":
			c.awaitOutput("n1", "swarmnet node inspect --format '{{.Description.UnderlayMTU}}' n2", "^1492$")
		case "cloud", "cloud, homes":
			private := netip.PrefixFrom(lab.CloudAddr("n1"), 16)
			subnets := c.sh("n1", "swarmnet network inspect -f '{{range .Subnets}}{{.Prefix}} {{end}}' app ingress")
			for subnet := range strings.FieldsSeq(subnets) {
				if netip.MustParsePrefix(subnet).Overlaps(private) {
					c.t.Errorf("the subnet %s hides a part of the cloud's network", subnet)
				}
			}
		}
		c.answers(web("n1"))
		for _, task := range []string{"web.1", "web.2"} {
			c.lacks("n1", "swarmnet exec "+task+" "+download("http://web", 100_000), `"err"`)
		}
		c.lacks(lab.Outside, download(web("n1"), 300_000), `"err"`)

		requests := c.load(10, web("n1"))
		c.must("n1", "service", "update", "--force", "web")
		requests.row(time.Now(), 20)
		tally(c.t, requests.replies())

		c.sh("n1", "head -c 300000 /dev/zero | swarmnet exec -i web.1 cat | wc -c", "300000")
		c.healthy("n1")
		c.neverDown()
	})
}

func TestContainersMovesOverLines(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	inEachEnvironment(t, func(c cluster, _ string) {
		c.withImage(programImage(c.t, witnessImage, witness+"trap exit TERM; sleep 1d & wait"), "n2", "n3")
		c.sh("n1", createWitness+" --name db -v data:/data")
		to := map[string]string{"n2": "n3", "n3": "n2"}[c.volume("data").node]
		const sum = "swarmnet exec db.1 busybox md5sum /data/rows"
		rows := c.sh("n1", "swarmnet exec db.1 sh -c 'head -c 2000000 /dev/urandom >/data/rows'; "+sum)
		c.must("n1", "volume", "move", "data", to)
		c.runsOn("db", to)
		c.sh("n1", sum, rows)
		c.neverDown()
	})
}

func TestE2EUploadAtHome(t *testing.T) {
	slow(t)
	c := oneHome(t)
	const since = "swarmnet node inspect --format '{{.Status.State}} {{.Status.Since}}' n2"
	before := c.sh("n1", since)
	c.succeeds(c.Slow("home1", lab.Line{Upload: 2_000_000}))
	c.lacks(lab.Outside, "for i in 1 2 3 4 5 6; do "+download(web("n1"), 1_000_000)+" & done; wait", `"err"`)
	c.sh("n1", since, before)

	t.Log("a daemon that knows nothing of its line connects at the longest round trip")
	c.succeeds(c.Slow("home1", lab.Line{RoundTrip: 3 * time.Second}))
	c.suffer("n2", daemonKilled)()
	c.awaitOutput("n1", "swarmnet node inspect -f '{{.Status.State}} {{.Description.RoundTrip}}' n2", "(?i)ready 3s")
	c.sh("n1", "swarmnet exec web.1 echo it works", "it works")
}

func TestE2EStreamsSurviveAGap(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1,
		InitArgs: []string{"--node-down-after", "1m"}}), t}
	c.sh("n1", "swarmnet service create --name box --constraint node.hostname==n2 --update-monitor 1ms -- sleep 1d")
	admin := c.laptop("admin")
	// Both directions carry data all the time.
	stream := c.startCommand(lab.Outside, "sh", "-c", admin+`i=0; while i=$((i+1)); echo "<$i>"; do sleep 0.1; done |
		swarmnet exec -i box.1 cat`)
	stream.prints(t, "<1>")
	for _, host := range []string{"n2", lab.Outside} {
		c.succeeds(c.Cut(host))
		time.Sleep(6 * time.Second) // the gap
		sent := strings.Count(stream.text(), "\n")
		c.succeeds(c.Heal(host))
		stream.prints(t, fmt.Sprintf("<%d>", sent+70))
	}
}

func TestE2EStaleNATEntry(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	c := oneHome(t)
	c.sh("n1", `nft 'add table ip stale; add chain ip stale in { type filter hook prerouting priority -500; }
		add rule ip stale in ip saddr 192.0.2.2 udp sport 51820 drop'`)
	c.awaitOutput("n1", pathsOf("n2"), "n1:unreachable")
	c.awaitOutput("n1", pathsOf("n2"), "n1:direct")
	c.answers(web("n1"))
	c.awaitScript(script{node: "n2", text: "swarmnet diff"})
}

func TestE2EHomeFollowsItsRoute(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 2, NoCluster: true,
		Underlay: lab.Underlay{IPv6Only: true}}), t}
	c.startDaemon("n1")
	c.sh("n1", "swarmnet cluster init; swarmnet cluster update --encrypt-all")
	c.sh("n2", "ip address add fd00::2/64 dev eth0 nodad; ip address add 192.168.1.10/24 dev eth0")
	c.startDaemon("n2", "--advertise-addr=")
	token := c.must("n1", "cluster", "join-token", "-q", "worker")
	c.must("n2", "cluster", "join", "--outbound-only", "--token", token, "2001:db8::1")
	c.sh("n1", `swarmnet service create --name web -p 8080:80 --constraint node.hostname==n2 --update-monitor 1ms \
		-- swarmnet whoami`)
	worksAt := func(addr string) {
		t.Helper()
		c.awaitOutput("n1", "swarmnet node inspect --format '{{.Status.State}} {{.Description.VTEP}}' n2",
			"(?i)^ready "+addr+"$")
		c.answers("http://[2001:db8::1]:8080")
	}
	worksAt("2001:db8::2")

	t.Log("it gets other addresses while its daemon is stopped, and while it runs")
	c.stopDaemon("n2")
	c.sh("n2", "ip address del 2001:db8::2/64 dev eth0; ip address add 2001:db8::22/64 dev eth0 nodad")
	c.startDaemon("n2", "--advertise-addr=")
	worksAt("2001:db8::22")
	c.sh("n2", `ip address add 2001:db8::23/64 dev eth0 nodad
		ip address change 2001:db8::22/64 dev eth0 nodad preferred_lft 0`)
	worksAt("2001:db8::23")
}

func TestE2EHomeJoinsAManagerBehindNAT(t *testing.T) {
	slow(t)
	homes := []lab.Home{{Nodes: []string{"n2"}}}
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, NoCluster: true, Cloud: true, Homes: homes}), t}
	c.startDaemon("n1")
	c.startDaemon("n2")
	c.sh("n1", "swarmnet cluster init; swarmnet cluster update --encrypt-all")
	token := c.must("n1", "cluster", "join-token", "-q", "worker")
	join := []string{"cluster", "join", "--outbound-only", "--token", token, "192.0.2.1"}
	c.refused("n2", 1, []string{"advertise 10.0.0.1:4747", "--advertise-addr 192.0.2.1"}, join...)
	c.sh("n1", "test $(swarmnet node ls -q | wc -l) = 1")

	t.Log("the advice works")
	c.stopDaemon("n1")
	c.startDaemon("n1", "--advertise-addr", "192.0.2.1")
	c.mustSoon("n2", join...)
	c.awaitOutput("n1", pathsOf("n2"), "n1:direct")
	c.healthy("n1")
}
