package e2e

import (
	"fmt"
	"testing"
)

func TestE2ETasksStayInUseWithoutTheirDaemon(t *testing.T) {
	slow(t, 25)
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
