package e2e

import (
	"errors"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// n2 loses the power, and n3 shuts down while the manager still answers.
func TestContainersBootWithoutManagers(t *testing.T) {
	longContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	c := witnesses(t)
	const onN2 = " --constraint node.hostname==n2"
	c.sh("n1", "swarmnet network create -d overlay app; echo x | swarmnet secret create key -")
	services := map[string]string{
		"cut": onN2, "clean": onN3, "deleted": onN2, "emptied": onN2, "secret": onN2 + " --secret key",
		"fenced": onN2 + " --on-node-loss fence",
	}
	for name, flags := range services {
		c.sh("n1", createWitness+" -d --network app --name "+name+" -v "+name+":/data"+flags)
	}
	for name := range services {
		c.awaitRunning(name, 1)
	}
	starts := func(name, want string) {
		t.Helper()
		c.awaitOutput("n2", "grep -c start "+c.volume(name).dir+"/journal", "^"+want+"$")
	}
	task := c.must("n1", "service", "ps", "-q", "cut")
	c.awaitOutput("n1", "grep -o HasData "+c.Dir()+"/n2/data/volumes/.inventory.json | wc -l", "^5$")
	c.must("n3", "daemon", "shutdown")
	c.stopDaemon("n3")
	bootN3, startN1, bootN2 := c.suffer("n3", powerCut), c.suffer("n1", daemonKilled), c.suffer("n2", powerCut)
	c.sh("n1", "cd "+c.Dir()+"/n2/data/volumes; rm -r deleted emptied/*")
	bootN2()
	bootN3()
	starts("cut", "2")
	starts("clean", "2")
	for _, why := range []string{"volume deleted is missing", "volume emptied is missing", "send its secrets"} {
		c.scriptSays("n2", "swarmnet ps -a --no-trunc", why)
	}
	starts("fenced", "1")

	startN1()
	starts("secret", "2")
	starts("fenced", "2")
	starts("clean", "3")
	c.runsOn("clean", c.volume("clean").node)
	starts("cut", "2")
	if now := c.must("n1", "service", "ps", "-q", "cut"); now != task {
		t.Errorf("the task %s was replaced: %s", task, now)
	}
}

// A node that boots into a partition cannot know of a release. Its copy must not become the current one again.
func TestContainersBootAfterARelease(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	c := witnesses(t)
	c.sh("n1", createWitness+" --name db -v data:/data"+onN3)
	c.must("n1", "service", "update", "--constraint-rm", "node.hostname==n3", "db")
	boot := c.suffer("n3", powerCut)
	c.awaitNode("n3", "down")
	c.must("n1", "service", "release", "db.1")
	c.sh("n1", pastEvents+"-f type=slot", "db.1 released from n")
	c.runsOn("db", "n2")
	start := c.suffer("n1", daemonKilled)
	boot()
	const running = "swarmnet ps -q -f status=running | wc -l"
	c.awaitOutput("n3", running, "^1$")
	start()
	c.awaitOutput("n3", running, "^0$")
	c.hasCopies("data", "n2=current n3=outdated")
	c.runsOn("db", "n2")
}

// n1 is a manager without a quorum. The worker n4 reaches the resumed task through its own published port.
func TestE2EBootWithoutQuorum(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, Workers: 1}), t}
	c.sh("n1", "swarmnet service create --name web --mode global --constraint node.hostname==n1 -p 8080:80 "+
		"-- swarmnet whoami")
	c.sh("n1", "swarmnet service create -d --name job --mode global-job -- sleep 1d")
	c.awaitRunning("job", 4)
	c.succeeds(errors.Join(c.Kill("n2"), c.Kill("n3")))
	c.must("n1", "daemon", "shutdown")
	c.suffer("n1", powerCut)()
	c.answers(web("n1"))
	c.answers(web("n4"))
	c.sh("n1", "swarmnet ps >/run/ps; absent job /run/ps")
}
