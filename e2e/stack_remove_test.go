package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// Without a word, a removal that waits for an hour looks hung.
func TestE2EStackRemovalNamesALongGracePeriod(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 0)
	finished := t.TempDir() + "/finished"
	c.sh("n1", `swarmnet service create --name shop_worker --label com.docker.stack.namespace=shop \
		--update-monitor 1ms --stop-grace-period 1h -- \
		sh -c 'trap "" TERM; echo up; until [ -e `+finished+` ]; do sleep 0.2; done'`)
	c.awaitOutput("n1", "swarmnet service logs shop_worker", "up")

	removal := c.startCommand(lab.Outside, "sh", "-c", c.laptop("operator")+"swarmnet stack rm shop")
	removal.prints(t, "waiting for shop_worker to stop: its grace period is 1h")
	c.sh("n1", "touch "+finished)
	removal.finish(t)
}
