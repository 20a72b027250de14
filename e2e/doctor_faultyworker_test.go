package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// upWithEmptyWorker returns a cluster whose manager n1 runs the service web, so that the worker n2 gets the next task.
func upWithEmptyWorker(t *testing.T) cluster {
	t.Helper()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}
	c.sh("n1", `swarmnet network create -d overlay app
		swarmnet node update --availability pause n2
		swarmnet service create --name other -- sleep 1d
		swarmnet service create --name web --network app --update-failure-action rollback --update-monitor 1s -- sleep 1d
		swarmnet node update --availability active n2`)
	return c
}

// updatesDespite updates web, whose first new task must be rejected with a cause.
func (c cluster) updatesDespite(cause string) {
	c.t.Helper()
	c.must("n1", "service", "update", "--env-add", "VERSION=2", "web")
	c.scriptSays("n1", "swarmnet service inspect --format {{.Update.State}} web", "completed")
	c.sh("n1", "swarmnet inspect --format '{{.Status.State}} {{.Status.Cause.Code}}' $(swarmnet service ps -q web)",
		"rejected "+cause)
}

func TestE2EUpdateLeavesANodeWhoseVNIIsTaken(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "ip")
	c := upWithEmptyWorker(t)
	vni := c.must("n1", "network", "inspect", "--format", "{{.VNI}}", "app")
	c.sh("n2", "ip link add other type vxlan dstport 4789 id "+vni)
	c.updatesDespite("network-error")
}

func TestE2EUpdateLeavesANodeWithoutFileDescriptors(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "prlimit")
	c := upWithEmptyWorker(t)
	c.sh("n2", fmt.Sprint("prlimit --nofile=3: --pid ", c.pidOfDaemon("n2")))
	c.updatesDespite("no-file-descriptors")
}
