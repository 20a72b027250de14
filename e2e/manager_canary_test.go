package e2e

import "testing"

// A long delay holds an update after its first task. A rollback replaces that one, and a promotion the others.
func TestE2ECanary(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	c.sh("n1", "swarmnet network create -d overlay app")
	c.createWhoami("web", 8080, 3, "--env", "VERSION=1")
	const versions = "for slot in 1 2 3; do swarmnet exec web.$slot -- printenv VERSION; done | sort | xargs"
	const canary = "swarmnet service update --detach --update-delay 24h --env-add VERSION=2 web"
	const made = "swarmnet service ps -q web | wc -l"

	c.sh("n1", canary)
	c.awaitOutput("n1", versions, "^1 1 2$")
	c.awaitSpread("n2", 8080, 3)
	c.sh("n1", "swarmnet service rollback web")
	c.sh("n1", versions, "1 1 1")
	c.sh("n1", made, "5")

	c.sh("n1", canary)
	c.awaitOutput("n1", versions, "^1 1 2$")
	c.sh("n1", "swarmnet service update --update-delay 0s web")
	c.sh("n1", versions, "2 2 2")
	c.sh("n1", made, "8")
	c.sh("n1", "swarmnet service rollback web")
	c.sh("n1", versions, "1 1 1")
}
