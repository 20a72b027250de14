package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func TestE2ETasksStayInUseWithoutTheirDaemon(t *testing.T) {
	slow(t)
	p := page{managerWithWorkers(t, 1)}
	p.types("n1", "network create -d overlay --attachable app")
	p.types("n1", "run -d --name client --network app --dns 192.0.2.254 -- sleep 1d")
	p.types("n1", "node update --availability pause n1")
	for i, flags := range []string{
		"db --on-node-loss wait", "released --on-node-loss wait", "replaced",
		"fenced --on-node-loss fence --fence-after 1h",
	} {
		p.types("n1", fmt.Sprintf("service create --network app -p %d:80 --name %s -- swarmnet whoami", 8080+i, flags))
	}
	p.types("n1", "node update --availability active n1")
	const lookUp = "swarmnet exec client getent hosts tasks."
	address := func(service string) string { return p.sh("n1", lookUp+service+" | cut -d' ' -f1") }
	drops := func(service, addr string) { p.awaitOutput("n1", lookUp+service+" | grep -cwF "+addr, "^0$") }
	db, released, replaced, fenced := address("db"), address("released"), address("replaced"), address("fenced")

	p.succeeds(p.Stop("n2", true))
	p.awaitNode("n2", "down")
	drops("fenced", fenced)
	drops("replaced", replaced)
	p.sh("n1", lookUp+"db", db)
	p.reaches("client", "http://db")
	p.answers(port("n1", 8080))

	p.sh("n1", lookUp+"released", released)
	p.types("n1", "service release released.1")
	drops("released", released)

	p.succeeds(p.Kill("n2"))
	drops("db", db)
}

// A response is on its way from a task without a daemon, while that is replaced, updated or scaled away.
func TestE2ETaskFinishesItsRequestsWithoutItsDaemon(t *testing.T) {
	long(t)
	t.Parallel()
	for name, command := range map[string]string{
		"replaced": "true", "updated": "swarmnet service update -d --force eager", "scaled": "swarmnet service scale -d eager=0",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := managerWithWorkers(t, 1)
			c.sh("n1", "swarmnet node update --availability pause n1")
			c.createEager("-p 8080:80 --stop-grace-period 1h")
			c.sh("n1", "swarmnet node update --availability active n1")
			finish, stuck := c.readLate(lab.Addr("n1"), "download"), c.readLate(lab.Addr("n1"), "wait")
			c.succeeds(c.Stop("n2", true))
			c.sh("n1", command)
			c.awaitNode("n2", "down")
			const tasks = "swarmnet service ps --format '{{.Node}} {{.DesiredState}}' eager"
			c.awaitOutput("n1", tasks+" | grep -c 'n2 Running'", "^0$")
			c.agree("n1")
			finish("got 100000")

			t.Log("a dead node's task gets no such time")
			c.succeeds(c.Kill("n2"))
			stuck("reset")
		})
	}
}

func TestE2EProtectedTaskStaysInUseWhileItsPolicyHolds(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	const create = "swarmnet service create --network app --dns 192.0.2.254 "
	c.sh("n1", "swarmnet network create -d overlay app\n"+
		create+"--name web --constraint node.hostname==n1 -- sleep 1d\n"+
		create+"--name db --constraint node.hostname==n2 --on-node-loss wait --allow-from web -- swarmnet whoami")
	c.succeeds(c.Stop("n2", true))
	c.awaitNode("n2", "down")
	const ask = "swarmnet exec web.1 swarmnet probe ask --timeout 1s http://db | grep -c 'db\\.1'"
	c.sh("n1", "swarmnet service scale web=2")
	c.awaitOutput("n1", ask, "^1$")
	c.sh("n1", create+"--name stranger -- sleep 1d") // it may have got an address that db still allows
	c.awaitOutput("n1", ask, "^0$")
	c.sh("n1", "swarmnet service rm stranger")
	c.awaitOutput("n1", ask, "^1$")
	c.sh("n1", "swarmnet service update -d --allow-from-rm web --allow-from-add other db")
	c.awaitOutput("n1", ask, "^0$")
}
