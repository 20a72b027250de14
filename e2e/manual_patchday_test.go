package e2e

import (
	"strings"
	"testing"
)

// slowWhoami ends the creation of a service whose tasks need a moment before they listen.
const slowWhoami = " --update-monitor 0s --health-tcp 80 --health-start-period 1h -- " +
	"sh -c 'test ! -e /run/broken && sleep 0.5 && exec swarmnet whoami'"

const (
	drainNode    = "swarmnet node update --availability drain "
	activateNode = "swarmnet node update --availability active "
)

// nodesOfTasks returns a script that prints the sorted nodes of a service's running tasks.
func nodesOfTasks(service string) string {
	return "swarmnet service ps --filter desired-state=running --format '{{.Node}} {{.CurrentState}}' " + service +
		" | grep ' Running' | cut -d' ' -f1 | sort | xargs"
}

func TestE2EDrainsAndShutdownsFailNoRequest(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	c.sh("n1", `swarmnet service create --name tied --constraint node.hostname==n2 -- sleep 1d
		swarmnet service create --name web --replicas 2 -p 8080:80 --constraint node.role==worker \
			--update-order start-first`+slowWhoami)
	const stops = "note: tied.1 stops without a successor: no suitable node"
	c.sh("n1", drainNode+"--dry-run n2 2>&1", "tied.1: n2 -> no node", ": n2 -> n3", stops)
	c.lacks("n1", "swarmnet node ls", "Drain")
	f := c.floodAll(8080, "n1")
	f.during("two workers are drained in turn", func() {
		c.sh("n1", drainNode+"--wait n2 2>&1; "+nodesOfTasks("web"), stops, "n3 n3")
		c.sh("n1", activateNode+"n2; swarmnet doctor web", "all its replicas run on n3", "service rebalance web")
		c.sh("n1", drainNode+"--wait n3; "+nodesOfTasks("web")+"; "+activateNode+"n3", "n2 n2")
	})
	f.during("the host with all tasks shuts down", func() { c.must("n2", "daemon", "shutdown") })
	c.sh("n1", "swarmnet service ps web", "STOP REASON", "node drained", "node shut down")
	c.sh("n1", "swarmnet service update --force web", "1 of 2 tasks updated, ", "2 of 2 tasks running")
}

func TestE2EDrainKeepsATaskWhoseSuccessorsFail(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	c.sh("n1", drainNode+"n1; touch /run/broken\n"+
		"swarmnet service create --name web -p 8080:80 --update-order start-first"+slowWhoami+"\n"+activateNode+"n1")
	c.sh("n1", drainNode+"--wait n2 2>&1 || echo status $?; echo on $("+nodesOfTasks("web")+")",
		"is held up, because web.1 has failed", "status 1", "on n2")
	c.sh("n1", "rm /run/broken; "+drainNode+"--wait n2 2>/dev/null; echo on $("+nodesOfTasks("web")+")", "on n1")
}

func TestE2EDrainWaitsForAFailedMember(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	c.sh("n1", `swarmnet service create --name db --replicas 3 --replicas-max-per-node 1 --restart-delay 1h \
			--hostname 'db-{{.Task.Slot}}' --health-cmd 'test -z "$BAD"' --health-interval 200ms -- sleep 1d
		swarmnet service update --env-add BAD=1 db 2>&1 || echo status $?`, "update paused", "status 1")
	node := strings.Fields(c.sh("n1", nodesOfTasks("db")))[0]
	const waits, anyway = "keeps running while db.1 has failed", "swarmnet service update -d --update-parallelism 2 db"
	c.sh("n1", drainNode+"--dry-run "+node+" 2>&1", waits, anyway)
	c.sh("n1", "("+drainNode+"--wait "+node+"; echo status $?) >/run/drain.log 2>&1 &")
	c.awaitOutput("n1", "cat /run/drain.log", "waiting for db.1")
	c.sh("n1", "cat /run/drain.log; swarmnet service ls", waits, anyway, "2/3")
	c.sh("n1", "swarmnet doctor db || true", waits, "bring db.1 back")

	c.sh("n1", anyway)
	c.awaitOutput("n1", "cat /run/drain.log", "status 0")
	c.sh("n1", "swarmnet service inspect db; swarmnet service ls", "update paused", "1/3")
}

func TestE2ETasksLeaveANodeThatIsCutOff(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 2)
	c.sh("n1", "swarmnet service create --name web --replicas 3 -p 8080:80"+slowWhoami+
		"\nswarmnet service create --name offline --replicas 3 -- sleep 1d")
	c.sh("n3", nftDrop("wire", "prerouting", "meta l4proto udp"))
	c.awaitOutput("n1", "swarmnet node ls", "n3 .*Ready.*data path")
	c.awaitOutput("n1", nodesOfTasks("web"), "^n1 n[12] n2$")
	c.sh("n1", "swarmnet service ps web; "+nodesOfTasks("offline"), "node cut off", "n1 n2 n3")
}

// The sick node is empty, so it would get the first task of each update.
func TestContainersUpdateBesideASickNode(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	p := page{managerWithWorkers(t, 1)}
	images := p.Dir() + "/n1/containerd"
	p.sh("n1", "mkdir -p "+images+"; mount -t tmpfs -o size=256m tmpfs "+images)
	p.withWhoami("n1", "n2")
	p.sh("n1", drainNode+"n1; mkdir /run/shared")
	p.sh("n2", "mkdir /run/shared")
	p.sh("n1", "swarmnet service create --name web --update-order start-first --update-monitor 0s "+
		"--mount type=bind,src=/run/shared,dst=/mnt,ro"+quietWhoami+"; "+activateNode+"n1")
	update := "swarmnet service update --force web; echo on $(" + nodesOfTasks("web") + ")."
	survives := func(condition, why string, repair func()) {
		t.Helper()
		p.sh("n1", update, "on n2.")
		p.awaitOutput("n1", "swarmnet node ls", "n1 .*Ready.*"+condition)
		p.sh("n1", "swarmnet node ls 2>&1", why)
		p.sh("n1", "swarmnet doctor -q || echo status $?", why, "last choice", "status 1")
		p.sh("n1", "swarmnet service create --name new -- sleep 1d; echo on $("+nodesOfTasks("new")+"); "+
			"swarmnet service rm new", "on n2")
		repair()
		p.awaitOutput("n1", "swarmnet node ls --format '<{{.Conditions}}>' | xargs", "^<> <>$")
	}
	survives("runtime", "containers cannot start", p.breakProgram("runc"))
	p.sh("n1", "mount -o remount,nr_inodes=$(($(df --output=iused "+images+" | tail -1) + 1)) "+images)
	survives("disk", "few inodes for images", func() { p.sh("n1", "mount -o remount,nr_inodes=1m "+images) })
	survives("starts", "/run/shared does not answer", p.hangMount("/run/shared"))
	for _, node := range []string{"n1", "n2"} { // n1 waits for its share to be mounted again, until it finds a new file
		p.sh(node, "touch /run/shared/settings")
	}
	p.awaitOutput("n1", update, `on n1\.`)
}
