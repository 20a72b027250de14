package e2e

import (
	"strings"
	"testing"
)

// writer is a service whose tasks need a second to stop. They note each start, and a second writer, in a directory of
// their node.
const writer = ` --on-node-loss wait --restart-delay 0s --mount 'type=bind,source=/run/db{{.Task.Slot}},target=/mnt' ` +
	`-- sh -c 'mkdir /mnt/lock || echo two >>/mnt/log; echo start >>/mnt/log; ` +
	`trap "sleep 1; rmdir /mnt/lock; exit" TERM; sleep 1d & wait'`

func TestE2ESlotStaysWithItsData(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	const where = "swarmnet service ps db -f desired-state=running --format '{{.Node}} {{.CurrentState}}'"
	for _, n := range []string{"n1", "n2", "n3"} {
		c.bash(n, "mkdir /run/db1")
	}
	c.bash("n1", "swarmnet service create --name db --update-monitor 0s --constraint node.hostname==n2"+writer+
		"; swarmnet service create --name tied --constraint node.hostname==n2 -- sleep 1d"+
		"; swarmnet service create --name all --mode global -- sleep 1d"+
		"; swarmnet service update --constraint-rm node.hostname==n2 db")
	c.awaitOutput("n1", where, "^n2 Running")

	// An outage ends no task that cannot run elsewhere.
	const list = "swarmnet service ps -q db tied all -f desired-state=running"
	before := c.bash("n1", list)
	c.cutUntilDown("n2")
	c.bash("n1", "swarmnet service ps db 2>&1", "Unknown", "`swarmnet service release db.1`")
	c.bash("n1", "swarmnet doctor || true", "db.1 waits for its data on node n2")
	c.heal("n2")
	c.awaitOutput("n1", list, "^"+before+"$")

	// The managers give a task up when its slot is scaled down. Its successor still waits for it.
	c.cutUntilDown("n2")
	c.bash("n1", "swarmnet service scale -d db=0")
	c.awaitOutput("n1", "swarmnet service ps -q db", "^$")
	c.bash("n1", "swarmnet service scale -d db=1")
	c.heal("n2")
	c.awaitOutput("n2", "xargs </run/db1/log", "^start start start$")

	c.bash("n1", "swarmnet node update --availability drain --wait n2 2>&1", "service release db.1", "n2 is empty")
	c.bash("n2", "ls /run/db1 | xargs | grep -x log")
	c.awaitOutput("n1", where, "^Pending")
	c.refused("n1", 2, []string{"is not a slot"}, "service", "release", "db")
	c.bash("n1", "swarmnet __complete service release ''", "db.1")
	c.must("n1", "service", "release", "--node", "n3", "db.1")
	c.awaitOutput("n3", "cat /run/db1/log", "^start$")
	c.refused("n1", 1, []string{"still has a task on n3"}, "service", "release", "db.1")
}

func (c cluster) cutUntilDown(node string) {
	c.t.Helper()
	if err := c.Cut(node); err != nil {
		c.t.Fatal(err)
	}
	c.awaitOutput("n1", "swarmnet node ls --format '{{.Status}}' -f name="+node, "Down")
}

func (c cluster) heal(node string) {
	c.t.Helper()
	if err := c.Heal(node); err != nil {
		c.t.Fatal(err)
	}
}

func TestE2ELostManagerEndsNoTask(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	c.bash("n1", "swarmnet node update --availability drain n3; swarmnet service create --name web --replicas 6 "+
		"--update-monitor 0s -- sleep 1d; swarmnet node update --availability active n3")
	const list = "swarmnet service ps web -f desired-state=running --format '{{.Node}}' | sort | xargs"
	if moves := c.must("n1", "service", "rebalance", "-q"); strings.Count(moves, "-> n3") != 2 {
		t.Errorf("the moves are %q", moves)
	}
	c.bash("n1", list, "n1 n1 n2 n2 n3 n3")
	c.bash("n1", "swarmnet service rebalance web 2>&1", "no task needs to move")

	before := c.bash("n1", "swarmnet service ps -q web")
	if err := c.Cut("n1"); err != nil {
		t.Fatal(err)
	}
	c.awaitOutput("n1", "swarmnet node inspect -f '{{.Status.Message}}' n2 n3 | grep -c 'most nodes'", "2")
	c.heal("n1")
	c.awaitOutput("n1", "swarmnet node ls --format '{{.Status}}' | xargs", "Ready Ready Ready")
	c.bash("n1", "swarmnet service ps -q web", before)
}

func TestE2ERollbackKeepsLaterSettings(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 0)
	const fails = ` web -- sh -c 'until [ -e /run/fail ]; do sleep .1; done; exit 1'`
	const show = "swarmnet service inspect -f '{{.UpdateStatus.State}} {{.Spec.Replicas}} {{.Spec.AllowFrom}} " +
		"{{.Spec.Task.Command}}' web"
	c.bash("n1", "swarmnet network create -d overlay app; "+
		"swarmnet service create --name web --network app --rollback-monitor 0s -- sleep 1d; "+
		"swarmnet service update -d --update-failure-action rollback --update-monitor 1h"+fails)
	later := c.logged("swarmnet service update --replicas 2 --allow-from 10.9.9.9 web")
	c.awaitOutput("n1", later, "2 of 2 tasks running")
	c.bash("n1", "touch /run/fail")
	c.awaitOutput("n1", later, "(?s)the change is stored.*status 0")
	c.awaitOutput("n1", show, `rollback_completed 2 \[10.9.9.9.*\] \[sleep 1d\]`)

	c.bash("n1", "swarmnet service update"+fails+" 2>&1 || true", "update paused")
	c.bash("n1", "swarmnet service scale web=3 2>&1; swarmnet service update --label-add a=b web", "change is stored")
	c.must("n1", "service", "rollback", "web")
	c.bash("n1", show, "rollback_completed 3", "[sleep 1d]")
}
