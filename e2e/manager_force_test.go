package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func TestE2EForceAfterAnUnfinishedRollbackReplacesAllTasks(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "docker")
	t.Parallel()
	c := managerWithWorkers(t, 0)
	for _, client := range []string{"swarmnet", "docker"} {
		c.sh("n1", `swarmnet service create --name web --replicas 3 --update-parallelism 0 --update-monitor 1ms \
				--rollback-delay 1h --rollback-monitor 1ms -- sleep 1d
			swarmnet service update --force web; swarmnet service rollback -d web`)
		const running = "swarmnet service ps -q --filter desired-state=running web"
		c.awaitOutput("n1", "swarmnet service ps -q web | wc -l; "+running+" | wc -l", `^7\s+3$`)
		before := strings.Fields(c.sh("n1", running))
		c.sh("n1", dockerAPI+client+" service update -d --force web")
		c.awaitOutput("n1", running+" | grep -cvE '"+strings.Join(before, "|")+"'", "^3$")
		c.must("n1", "service", "rm", "web")
	}
}
