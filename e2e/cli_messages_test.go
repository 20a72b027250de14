package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func TestE2EServiceCreateNamesWhatIsWrong(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 1)
	const create = "swarmnet service create "
	global := c.logged(create + "--name all --mode global --constraint node.hostname==x -- sleep 1d")
	replicated := c.logged(create + "--name one --constraint node.hostname==x -- sleep 1d")

	// The program dies while the command watches it.
	dies := c.logged(create + "--name dies --verify 1h --restart-delay 1ms --constraint node.hostname==n1 -- " +
		"sh -c 'until rm /run/die; do sleep .1; done; exit 3'")
	for i := range 3 {
		c.awaitOutput("n1", dies+" | grep -c 'keep running'", fmt.Sprint(i+1))
		c.bash("n1", "touch /run/die")
	}
	c.awaitOutput("n1", dies, "Error: service dies does not keep running: task dies.1 .*exit status 3.*\nstatus 1")

	c.bash("n2", "swarmnet run -d --name box -p 8100:80 -- swarmnet whoami")
	c.bash("n1", create+"--name web --verify 200ms --replicas 2 -p 8100:80 -- swarmnet whoami",
		"keep running\nservice converged")
	const scaleDown = "swarmnet service scale --verify 1h web=1 2>&1" // the hour is only for new tasks
	c.awaitOutput("n1", scaleDown, "(?s)answering on 1 of 2 nodes.*on n2 port 8100/tcp is in use by container box")
	c.must("n2", "rm", "-f", "box")
	c.awaitOutput("n1", scaleDown, "answering on 2 of 2 nodes\nservice converged$")

	c.awaitOutput("n1", global, "no connected node may run it")
	c.awaitOutput("n1", replicated, "no suitable node")
}

// telling begins a command line that soon says what it waits for.
const telling = "SWARMNET_NOTICE_AFTER=100ms swarmnet "

func TestE2ECommandsSayWhatTheyWaitFor(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	const stubborn = ` -- sh -c 'trap "" TERM; echo up; until [ -e /run/end ]; do sleep .1; done'`
	c.bash("n1", "swarmnet network create -d overlay app; swarmnet run -d --name box"+stubborn+
		"; swarmnet service create --name slow --network app --stop-grace-period 1h --constraint node.hostname==n1"+
		stubborn)
	c.awaitOutput("n1", "swarmnet logs box; swarmnet service logs --raw slow", "up\nup")
	c.refused("n1", 1, []string{"in use by service slow"}, "network", "rm", "app")
	stop, rm := c.logged(telling+"stop -t 3600 box"), c.logged("swarmnet service rm slow; "+telling+"network rm app")
	c.awaitOutput("n1", stop, "Waiting for box to end: it is killed after 1h")
	c.awaitOutput("n1", rm, "Waiting for the last tasks on the network to stop")
	c.bash("n1", "touch /run/end")
	c.awaitOutput("n1", stop, "status 0")
	c.awaitOutput("n1", rm, "status 0")

	for _, n := range []string{"n2", "n3"} {
		if err := c.Cut(n); err != nil {
			t.Fatal(err)
		}
	}
	c.awaitOutput("n1", c.logged(telling+"service rm x"), "Waiting for the managers to answer")
	c.awaitOutput("n1", "swarmnet info -f '{{.Quorum}}'", "false")
	c.awaitOutput("n1", c.logged(telling+"events --since 1m --until 0s"), "Waiting for the managers to answer")
}

func TestE2EInitNamesAWrongAddress(t *testing.T) {
	t.Parallel()
	alone := hosts(t, 1)
	alone.awaitOutput("n1", alone.logged(telling+"cluster init --advertise-addr 192.0.2.77"),
		`192\.0\.2\.77.* this host`)
}

func TestE2EServiceLogsOfAllTasks(t *testing.T) {
	alsoRaced()
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.refused("n1", 1, []string{"exit status 3", "service logs fails"}, "service", "create", "--name", "fails",
		"--verify", "1h", "--constraint", "node.hostname==n2", "--restart-condition", "none",
		"--", "sh", "-c", "echo why; exit 3")
	c.awaitOutput("n2", "ls /run/swarmnet/tasks", "^$")
	c.bash("n1", "swarmnet service logs fails", "fails.1@n2 | why")
	if err := c.Stop("n2", true); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	c.awaitOutput("n1", "swarmnet service logs --raw $(swarmnet service ps -q fails)", "^why$")

	// Each task writes more than one answer of its node holds.
	c.bash("n1", "swarmnet service create --name talks --replicas 2 -- "+
		"sh -c 'for i in 1 2 3 4; do seq 2500; sleep .1; done; echo last; sleep 1d'")
	c.awaitOutput("n1", "swarmnet service logs --raw --tail 1 talks", "^last\nlast$")
	cert := t.TempDir() + "/cert"
	c.must("n1", "cluster", "admin-cert", "-o", cert)
	out := c.must(lab.Outside, "--host", lab.Addr("n1").String()+":4747", "--cert-path", cert,
		"service", "logs", "--raw", "--timestamps", "--tail", "all", "--since", "1h", "talks")
	var times []string
	for line := range strings.Lines(out) {
		times = append(times, strings.Fields(line)[0])
	}
	if len(times) != 20002 || !slices.IsSorted(times) {
		t.Errorf("%d lines, ordered by time: %v", len(times), slices.IsSorted(times))
	}
}

func TestE2ERejoinedNodeIsListedOnce(t *testing.T) {
	t.Parallel()
	c := up(t)
	token := c.bash("n1", "swarmnet cluster join-token -q worker")
	for range 2 { // it leaves as a manager, then as a worker
		c.must("n3", "cluster", "leave", "--force")
		c.must("n3", "cluster", "join", "--token", token, lab.Addr("n1").String())
		id := c.bash("n3", "swarmnet info -f '{{.Swarm.NodeID}}'")
		c.awaitOutput("n1", "swarmnet node ls -q --no-trunc -f name=n3", "^"+id+"$")
	}
}

// Control characters in a hostname, a label or a command reach no table.
func TestE2ETextStaysText(t *testing.T) {
	t.Parallel()
	const odd, shown = "a\x1b[2J\n\tb\u202e", `a\x1b[2J\n\tb\u202e`
	c := hosts(t, 1, "--hostname", odd)
	c.must("n1", "cluster", "init")
	c.must("n1", "run", "-d", "--name", "box", "-l", "k="+odd, "--", "sh", "-c", "sleep 1d; :", odd)
	c.must("n1", "service", "create", "--name", "web", "--", "sh", "-c", "sleep 1d; :", odd)
	for _, line := range []string{
		"node ls", "info", "service ls --no-trunc", "service ps web", "top box", "ps --no-trunc",
		"inspect --pretty box", "ps --format 'table {{.Labels}}'", "events --since 1h --until 0s",
	} {
		if out := c.bash("n1", "swarmnet "+line, shown); strings.Contains(out, "\x1b") {
			t.Errorf("%s: %q", line, out)
		}
	}
	c.bash("n1", "swarmnet inspect -f '{{.Config.Labels.k}}' box", odd)
}
