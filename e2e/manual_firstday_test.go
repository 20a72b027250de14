package e2e

import "testing"

// Somebody who knows only Compose gets a pointer at each wrong turn.
func TestE2EFirstDayAdvice(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.sh("n1", drainNode+`n1
		swarmnet service create --name shop_web -l com.docker.stack.namespace=shop -p 8080:81 -- swarmnet whoami
		swarmnet service create --name smooth --update-order start-first -- sleep 1d
		`+activateNode+"n1")
	c.refused("n1", 1, []string{"shop is a stack", "shop_web"}, "doctor", "shop")
	c.sh("n1", "swarmnet exec web true 2>&1 || true", `did you mean shop_web`)
	c.awaitOutput("n1", "swarmnet doctor shop_web || true", "--publish-add .*; change the stack file too")
	c.awaitOutput("n1", drainNode+"--dry-run n2 2>&1", "briefly down, .*start-first: shop_web$")
}
