package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/model"
)

// numberedFlags repeats a format with the numbers from 1 to n.
func numberedFlags(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1)
	}
	return b.String()
}

// cappedHost returns a lab in which the daemon of n1 and its workloads share a limit on memory.
func cappedHost(t *testing.T, limits model.Limits) (cluster, cgroup.Group) {
	group, err := cgroup.Own().Daemon(t.TempDir()).Task("capped", limits)
	if err != nil {
		t.Skip(err)
	}
	if err := group.Create(limits); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		defer group.Prune()
		if err := group.Remove(); err != nil {
			t.Error(err)
		}
	})
	enter := ""
	for _, d := range group {
		enter += "echo 0 >" + d.Path + "/cgroup.procs\n"
	}
	c, _ := preparedHost(t, enter)
	return c, group
}

// A manager with little memory gets a service of ten times the usual size. Then it gets ten times the limits of
// docs/reference/limits.md for labels, networks, aliases, connections, DNS queries and output. The service must still
// answer, and a node must be able to join.
func TestE2ETenfold(t *testing.T) {
	slow(t)
	c, group := cappedHost(t, model.Limits{MemoryBytes: 256 << 20})
	c.must("n1", "cluster", "init")
	c.bash("n1", numberedFlags("swarmnet network create -d overlay --attachable net%d\n", 20))
	c.bash("n1", "swarmnet service create --name web"+numberedFlags(" --label l%d=v", 200)+
		numberedFlags(" --network net%d", 20)+numberedFlags(" -p 8%03d:80", 100)+" -- swarmnet whoami")
	c.must("n1", "run", "-d", "--name", "box", "--network", "net1", "--dns", "192.0.2.200", "--", "sleep", "1000")

	const labels, networks, aliases = "10240 labels are too many: at most 1024", "at most 128", "at most 256"
	for line, want := range map[string]string{
		"node update $(many --label-add=l 10240) n1":                    labels,
		"network create $(many --label=l 10240) big":                    labels,
		"network create -d overlay $(many --label=l 10240) big":         labels,
		"service update $(many --label-add=l 10240) web":                labels,
		"run $(many --label=l 10240) -- true":                           labels,
		"service create --name big $(many --network=n 1280) -- true":    networks,
		"run $(many --network=n 1280) -- true":                          networks,
		"network connect $(many --alias=a 2560) net2 box":               aliases,
		"service create --name big -p 1-65535:1-65535 -- true":          "at most 10240",
		"run -p 1-65535:1-65535 -p 1-65535:1-65535/udp --rm -- sleep 1": "at most 20480",
	} {
		c.bash("n1", `many() { seq -f "$1%g" $2; }; ulimit -t 30; ! swarmnet `+line+" 2>&1", want)
	}

	c.bash("n1", "swarmnet exec box -- swarmnet probe storm --count 10000 silent.example", "REFUSED")
	atMost := func(most int, script string) {
		t.Helper()
		if n, err := strconv.Atoi(c.bash("n1", script)); err != nil || n == 0 || n > most {
			t.Errorf("%s: %d, %v; want at most %d", script, n, err, most)
		}
	}
	c.bash("n1", `swarmnet run -d --name loud -- sh -c 'head -c 500M /dev/zero | tr "\0" x'; swarmnet wait loud`)
	atMost(50<<20, "swarmnet logs loud | wc -c")

	c.bash(lab.Outside, `for port in $(yes 4747 | head -16) 7946 7946; do (
		for _ in $(seq 640); do exec {fd}<>/dev/tcp/192.0.2.1/$port; done
		setsid -f sleep 1000 >/dev/null 2>&1
	) done`)
	if _, err := c.Add(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	atMost(1024+16, "cat /proc/net/tcp* | grep -c ':128B [0-9A-F:]* 01 '") // established at port 4747, with the nodes' own
	c.answers(web("n1"))
	if group.OOMKilled() {
		t.Error("the memory was not enough")
	}
}
