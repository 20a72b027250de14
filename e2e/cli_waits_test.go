package e2e

import (
	"fmt"
	"testing"
)

// fails runs a script on n1 that must end with status 1, and print all pieces.
func (c cluster) fails(text string, pieces ...string) {
	c.t.Helper()
	c.mustScript(script{node: "n1", text: "exec 2>&1; " + text, status: 1, pieces: pieces})
}

func TestContainersDeployBesideADeadNode(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 1)}
	s.withImage(appArchive(t), "n1", "n2")
	const file = `
x-app: &app {image: localhost/app, dns: [127.0.0.9]}
services:
  db: {<<: *app, environment: [V=%s], volumes: ["data:/data"], deploy: {placement: {constraints: [node.hostname==n2]}}}
  cache: {<<: *app, deploy: {placement: {constraints: [node.hostname==n2]}}}
  web:
    <<: *app
    environment: [V=%s]
    depends_on: {db: {condition: %s}}
    deploy: {update_config: {monitor: 1ms}, placement: {constraints: [node.hostname==n1]}}
volumes: {data: }
`
	deploy := func(db, web, condition, flags string) string {
		text := fmt.Sprintf(file, db, web, condition)
		return s.logged("swarmnet stack deploy -c - " + flags + " shop <<EOF\n" + text + "EOF\n(exit $?)")
	}
	s.awaitOutput("n1", deploy("1", "1", "service_started", ""), "status 0$")
	s.succeeds(s.Kill("n2"))
	s.awaitNode("n2", "down")

	hotfix := deploy("1", "2", "service_started", "")
	s.awaitOutput("n1", hotfix, "status 0$")
	s.sh("n1", hotfix, "service shop_db does not run: shop_db.1 waits for its data on node n2",
		"service shop_cache does not run", "stack shop is deployed")
	s.sh("n1", "swarmnet service inspect shop_web", "V=2")
	s.awaitOutput("n1", deploy("1", "3", "service_healthy", ""), "(?s)asks for the health of shop_db.*status 1$")

	t.Log("a change of the waiting service fails, and so does its repeat")
	for range 2 {
		s.awaitOutput("n1", deploy("2", "2", "service_started", "--timeout 1s"),
			"(?s)service shop_db has made no progress for 1s.*status 1$")
	}
}

func TestE2EWaitsEndWithoutProgress(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	c.fails("swarmnet service create --timeout 1s --name nowhere --constraint node.hostname==x -- sleep 1d",
		"no progress for 1s (--timeout)", "no suitable node")

	t.Log("a start, a delay and a stop that take longer than the limit are progress")
	c.sh("n1", `swarmnet service create --timeout 1s --name slow --replicas 2 --update-delay 3s --update-monitor 1ms \
			--stop-grace-period 3s --health-tcp 80 --health-start-period 1h -- sh -c 'trap "" TERM; sleep 3; swarmnet whoami; sleep 1d'
		swarmnet service update --timeout 1s --force slow
		swarmnet node update --availability drain --wait --timeout 1s n2
		swarmnet node update --availability active n2`)

	t.Log("a node without its daemon")
	c.sh("n1", "swarmnet network create -d overlay app")
	c.stopDaemon("n2")
	c.fails("swarmnet network update --timeout 1s --encrypted app", "no progress for 1s", "n2")
}

// A stopped daemon holds both commands up, until it is back.
func TestE2EOnlyOneOfTwoOppositeCommandsSucceeds(t *testing.T) {
	slow(t)
	const take = "service update --publish-take 8080:80 "
	for name, commands := range map[string][2]string{
		"encrypted":   {"network update --encrypted app", "network update --encrypted=false app"},
		"encrypt-all": {"cluster update --encrypt-all", "cluster update --encrypt-all=false"},
		"ports":       {take + "green", take + "blue"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := managerWithWorkers(t, 1)
			c.sh("n1", `swarmnet network create -d overlay app
				swarmnet service create --name blue --network app --constraint node.hostname==n1 -p 8080:80 -- swarmnet whoami
				swarmnet service create --name green --network app --constraint node.hostname==n1 -- swarmnet whoami`)
			c.stopDaemon("n2")
			first := c.logged("swarmnet " + commands[0])
			c.awaitOutput("n1", first, "note: .*n2")
			second := c.logged("swarmnet " + commands[1])
			c.awaitOutput("n1", second, "note: .*n2")
			c.startDaemon("n2")
			c.awaitOutput("n1", second, "status 0$")
			c.awaitOutput("n1", first, "status")
			c.sh("n1", first, "another client has", "status 1")
		})
	}
	t.Run("scale", func(t *testing.T) {
		t.Parallel()
		c := managerWithWorkers(t, 0)
		c.sh("n1", "swarmnet service create --name web --replicas-max-per-node 1 -- sleep 1d")
		first := c.logged("swarmnet service scale web=2")
		c.awaitOutput("n1", first, "no suitable node")
		c.sh("n1", "swarmnet service scale web=1")
		c.awaitOutput("n1", first, "status")
		c.sh("n1", first, "another client has", "status 1")
	})
}

func TestE2EPortThatOthersHoldOnAllNodes(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	c.start("n1", "whoami", "--port", "8080")
	theirs := c.start("n2", "whoami", "--port", "8080")
	c.answers(web("n1"))
	c.answers(web("n2"))
	c.fails("swarmnet service create --name web -p 8080:80 -- swarmnet whoami", "port 8080/tcp is held by")
	theirs.stop()
	c.scriptSays("n1", "swarmnet service scale web=1", "answering on 1 of 2 nodes\nservice converged")
}

func TestE2EEncryptionWaitsForATaskWithoutItsDaemon(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	c.sh("n1", `swarmnet network create -d overlay --attachable app; swarmnet network create -d overlay other
		swarmnet service create --name db --network app --on-node-loss wait --constraint node.hostname==n2 -- swarmnet whoami
		swarmnet run -d --name client --network app -- sleep 1d`)
	const ask = "swarmnet exec client -- swarmnet probe get http://db/"
	c.scriptSays("n1", ask, "db.1") // without its daemon, n2 could not learn of the client
	c.succeeds(c.Stop("n2", true))
	c.awaitNode("n2", "down")
	c.scriptSays("n1", ask, "db.1")
	c.sh("n1", "swarmnet network update --encrypted other")

	change := c.logged("swarmnet network update --encrypted app")
	c.awaitOutput("n1", change, "the daemon of node n2|status")
	c.lacks("n1", change, "status")
	c.sh("n1", ask, "db.1")

	t.Log("a host that is switched off holds nothing up")
	c.succeeds(c.Kill("n2"))
	c.awaitOutput("n1", change, "status 0$")
}
