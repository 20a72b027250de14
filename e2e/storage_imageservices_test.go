package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// seesOutside checks that this number of tasks answer at a URL, and see the address of the outside host.
func (c cluster) seesOutside(url string, tasks int) {
	c.t.Helper()
	c.answers(url)
	by, clients := tally(c.t, c.askAll(60, url))
	if len(by) != tasks || clients[lab.Addr(lab.Outside).String()] != 60 {
		c.t.Errorf("%s: tasks %v, clients %v", url, by, clients)
	}
}

// dialect has the words in which the command lines of swarmnet and docker differ.
type dialect struct {
	program string
	image   string // it stands last among the flags
	check   string // flags for a health check at port 80
	brief   string // flags with which `service create` does not watch the new tasks
	early   bool   // `service create` may return before all nodes have applied the service
}

// TestContainersOfDockersPage runs the commands of Docker's page on networking with images, on two nodes.
func TestContainersOfDockersPage(t *testing.T) {
	longContainers(t)
	needContainers(t)
	dockersPage(t, dialect{"swarmnet ", inWhoami, "--health-http 80", "--verify 0s", false})
}

// TestContainersOfDockersPageByDocker types the same commands for the docker CLI.
func TestContainersOfDockersPageByDocker(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	const check = "--health-cmd 'wget -qO- http://127.0.0.1' --health-interval 1s"
	dockersPage(t, dialect{dockerAPI + "docker ", whoamiImage, check, "--update-monitor 1ms", true})
}

func dockersPage(t *testing.T, d dialect) {
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}}
	types := func(node, line string, pieces ...string) string {
		t.Helper()
		out := p.bash(node, d.program+line, pieces...)
		if t.Failed() {
			t.FailNow()
		}
		return out
	}
	types("n1", "network create -d overlay my-overlay-net")
	p.types("n1", "service create -d --name early --pull never --restart-delay 200ms "+inWhoami)
	p.awaitOutput("n1", d.program+"service ps --no-trunc early", "no containerd")
	p.withWhoami("n1", "n2")
	p.awaitContainerd("n1", "n2")
	p.awaitOutput("n1", d.program+"service ls", "1/1")

	create := "service create " + d.brief + " --network my-overlay-net " + d.check + " --name "
	types("n1", create+"overlay_nginx --replicas 2 --publish published=8080,target=80 "+d.image)
	types("n1", create+"direct --mode global --publish published=8081,target=80,mode=host "+d.image)
	for _, n := range []string{"n1", "n2"} {
		p.seesOutside(port(n, 8080), 2)
		p.seesOutside(port(n, 8081), 1)
	}
	types("n2", "exec $("+d.program+"ps -q -f name=direct) wget -qO- http://overlay_nginx", "overlay_nginx.")

	types("n1", "service create --name slow "+d.brief+" -p 8082:80 "+d.image+" sh -c 'sleep 3; exec swarmnet whoami'")
	if d.early {
		p.types("n1", "service scale slow=1") // changes nothing, and waits for the nodes
	}
	tally(t, p.askAll(1, port("n1", 8082))) // it was not called running before it listened

	types("n1", "network create -d overlay --attachable shared")
	types("n2", "run -d --name db1 --net shared --net-alias db -p 5000:80 "+d.image)
	p.seesOutside(port("n2", 5000), 1)
	p.awaitOutput("n1", d.program+"run --rm --network shared "+d.image+" wget -qO- http://db", "db1")
	types("n2", "run --rm --network container:db1 "+d.image+" wget -qO- http://127.0.0.1", "db1")
	types("n1", "run -d --network host "+d.image+" swarmnet whoami --port 5001")
	p.seesOutside(port("n1", 5001), 1)
	if routes := types("n1", "run --rm --network none "+d.image+" ip route"); routes != "" {
		t.Errorf("a container without a network has routes: %s", routes)
	}
	p.nameserver(lab.Outside, "far.example=198.51.100.7")
	types("n1", "run --rm --dns 192.0.2.254 "+d.image+" nslookup -type=a far.example", "198.51.100.7")

	types("n2", "rm -f db1")
	types("n1", "service rm slow early direct overlay_nginx")
	p.awaitContainers("n2", 0)
}

func TestContainersThroughFailures(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	p.withWhoami("n1")
	p.types("n1", "service create --name web --replicas 2 -p 8080:80 --restart-delay 100ms --health-cmd true "+
		"--health-interval 500ms --health-retries 1 --health-timeout 1m "+inWhoami)
	p.types("n1", "run -d --name stays --restart always "+inWhoami)
	p.types("n1", "exec stays sh -c 'echo kept >/file'")
	p.types("n1", "run -d --name ends "+inWhoami+` sh -c 'trap "echo bye; exit 42" USR2; echo up; sleep 1d & wait'`)
	p.types("n1", "run --name ended "+inWhoami+" true")
	p.printsSoon("up", "logs", "ends")
	processes := func() []string {
		return slices.Sorted(strings.SplitSeq(p.sh("n1", "ctr -n swarmnet tasks ls | tr -d ' '"), "\n"))
	}
	before, tasks := processes(), ids(p.runningTasks("n1", "web"))

	if err := p.Stop("n1", true); err != nil {
		t.Fatal(err)
	}
	p.startDaemon("n1")
	p.printsSoon("2/2", "service", "ls")
	if after := processes(); !slices.Equal(before, after) {
		t.Errorf("a restart of the daemon has changed the containers from %v to %v", before, after)
	}

	p.killContainerd("n1")
	p.printsSoon("<>", "node", "inspect", "n1", "--format", "<{{.Description.Containerd}}>")
	p.seesOutside(web("n1"), 2)
	p.fails(125, "exec stays true", "containerd does not answer")
	p.types("n1", "rm ended && swarmnet kill -s USR2 ends")
	p.printsSoon("bye", "logs", "ends")
	p.startContainerd("n1")
	p.gives("wait ends && swarmnet rm ends", "42 ends")
	p.awaitContainers("n1", 3)
	if now := ids(p.runningTasks("n1", "web")); fmt.Sprint(now) != fmt.Sprint(tasks) {
		t.Errorf("a restart of containerd has changed the tasks from %v to %v", tasks, now)
	}

	id := p.types("n1", "run -d "+inWhoami)
	p.sh("n1", `kill -9 $(sed 's/.*"shared_pid":\([0-9]*\).*/\1/' /run/swarmnet/tasks/`+id+"/state.json)")
	labtest.Eventually(t, "a container to end with its shim", func() error {
		if now := fmt.Sprint(processes()); !strings.Contains(now, "STOPPED") {
			return fmt.Errorf("%s", now)
		}
		return nil
	})
	p.types("n1", "rm -f "+id)

	if err := p.Kill("n1"); err != nil {
		t.Fatal(err)
	}
	p.startDaemon("n1")
	p.startContainerd("n1")
	p.printsSoon("kept", "exec", "stays", "cat", "/file")
	p.answers(web("n1"))
	p.awaitContainers("n1", 3)
}

// TestContainersNoFailedRequest sends at least 5,000 requests for each event. `make e2e SUITE=flood` sends 100,000.
func TestContainersNoFailedRequest(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Setenv("SWARMNET_RATE", fmt.Sprint(number("SWARMNET_RATE", labtest.Load(2500))))
	t.Setenv("SWARMNET_REQUESTS", fmt.Sprint(number("SWARMNET_REQUESTS", 2500)))
	c := up(t)
	c.withWhoami(three...)
	c.awaitContainerd(three...)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 10, "--image", whoamiImage, "--update-monitor", "100ms", "--update-parallelism", "2")
	f := c.floodAll(8080, three...)
	f.during("a rolling update", func() { c.must("n1", "service", "update", "web", "--force") })
	f.during("kill -9 and restart of containerd", func() {
		c.killContainerd("n2")
		f.reach(f.tallies(), 500)
		c.startContainerd("n2")
	})
	f.during("kill -9 and restart of a daemon", func() {
		if err := c.Stop("n2", true); err != nil {
			t.Fatal(err)
		}
		c.startDaemon("n2")
	})
	f.during("a node is drained", func() {
		c.must("n1", "node", "update", "--availability", "drain", "n3")
		c.spread("web", 10, func(onN3 int) bool { return onN3 == 0 })
		c.awaitContainers("n3", 0)
	})
}

// TestContainersAreKnownAfterALoad loads an image as soon as containerd has started. When the load returns, the managers
// must know of that containerd, because they look for images only on nodes that have one.
func TestContainersAreKnownAfterALoad(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}
	for _, n := range []string{"n1", "n2"} {
		c.withWhoami(n)
		if version := c.must("n1", "node", "inspect", n, "--format", "{{.Description.Containerd}}"); strings.TrimSpace(version) == "" {
			t.Errorf("%s has loaded an image, and the managers know of no containerd there", n)
		}
	}
}
