package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// startJournald runs journald on a lab node's own /run. It gets neither the machine's journal nor its kernel log.
const startJournald = `mkdir -p /run/systemd/journald.conf.d
	printf '[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\nRateLimitBurst=0\nForwardToWall=no\n' \
		>/run/systemd/journald.conf.d/zz-test.conf
	SYSTEMD_LOG_TARGET=console setsid unshare --mount --net sh -ec '
		mount -t tmpfs none /var/log; mount -t tmpfs none /etc
		echo 0123456789abcdef0123456789abcdef >/etc/machine-id
		echo $$ >/run/journald.pid; exec /lib/systemd/systemd-journald' >>/run/journald.log 2>&1 </dev/null &`

func TestE2EOutputReachesJournald(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "journalctl", "unshare")
	t.Parallel()
	c := hosts(t, 1, "--task-log-journald", "on")
	const read = "journalctl -D /run/log/journal/* -o cat "
	c.sh("n1", startJournald)
	c.sh("n1", `swarmnet cluster init
		swarmnet service create --name web --container-label com.docker.stack.namespace=shop \
			--mount type=tmpfs,dst=/run -- sh -c 'echo out; echo err >&2; exec sleep 1d'`)
	task := strings.TrimSpace(c.must("n1", "service", "ps", "-q", "--no-trunc", "web"))
	fields := "SWARMNET_SERVICE=web SWARMNET_STACK=shop SWARMNET_SLOT=1 SWARMNET_TASK=web.1." + task
	c.awaitOutput("n1", read+fields+" SWARMNET_STREAM=stdout", "^out$")
	c.awaitOutput("n1", read+fields+" SWARMNET_STREAM=stderr", "^err$")

	t.Log("a stalled journald blocks nothing, and the next one gets the rest")
	c.sh("n1", `kill -STOP $(cat /run/journald.pid)
		swarmnet run --rm -- seq 1000 >/dev/null
		swarmnet run -d --name loud -- sh -c 'seq -f %01000g 5000; echo last; exec sleep 1d'`)
	c.scriptSays("n1", "swarmnet logs --tail 1 loud", "last")
	c.sh("n1", "kill -KILL $(cat /run/journald.pid); "+startJournald)
	c.awaitOutput("n1", read+"-n 1 SWARMNET_TASK=loud", "^last$")
	c.sh("n1", read+"SWARMNET_TASK=loud SWARMNET_STREAM=stderr", "bytes): journald is too slow")
}
