package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestContainersExclusiveVolume has a witness, so c.volume fails if two writers have ever overlapped.
func TestContainersExclusiveVolume(t *testing.T) {
	longContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	const (
		image  = " --dns 127.0.0.1 --stop-signal SIGKILL --pull never --image localhost/writer:1 "
		create = "swarmnet service create --update-monitor 1s" + image
		run    = "exec 2>&1; swarmnet run" + image
	)
	c := withWorkers(t, 1, programImage(t, "localhost/writer:1", witness+"exec sleep 1d"))

	t.Log("two starts at once")
	fix := c.advises("n1", create+"--name a --replicas 2 --mount src=data,dst=/data,volume-label=swarmnet.exclusive"+
		perNodeVolumes,
		"replicas of a on the same node all write to volume data", "waiting for writer a.")
	c.sh("n1", fix)

	t.Log("another service, through a restart of the daemon and updates of the first")
	fix = c.advises("n1", create+"--name b -v data:/data", "services b and a both write", "waiting for writer a.1")
	c.advises("n1", "swarmnet doctor", "waiting for writer a.1")
	c.suffer("n2", daemonKilled)()
	c.sh("n1", "swarmnet service update --force a")
	c.sh("n1", "swarmnet service update --force --update-order start-first a 2>&1", "start-first cannot overlap")
	c.sh("n1", fix)
	c.awaitRunning("b", 1)

	t.Log("standalone containers")
	c.sh("n2", run+"--rm -v data:/data -- sh /start || echo refused",
		"already writes to volume data", "b.1 is already writing", "refused")
	c.sh("n2", run+"--rm -v data:/data:ro -- cat /data/journal", "start")
	c.sh("n1", "swarmnet service scale b=0")
	c.awaitOutput("n2", "swarmnet ps -q | wc -l", "^0$")
	c.sh("n2", run+"-d --name plain -v data:/data")
	c.sh("n2", c.advises("n1", "swarmnet service scale b=1", "waiting for writer plain"))
	c.awaitRunning("b", 1)
	c.volume("data")
}

// postgresStack names its volume, so that all stacks from this file have the same.
const postgresStack = `services:
  db:
    image: ` + postgresImage + `
    pull_policy: never
    dns: 127.0.0.1
    stop_signal: SIGINT
    stop_grace_period: 1m
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.hostname==n2]}}
volumes:
  data: {name: pgdata}
`

// TestContainersSecondPostgresWaits has an image in which only the start script tells of the server.
func TestContainersSecondPostgresWaits(t *testing.T) {
	slowContainers(t)
	dir, files := postgresFiles(t)
	c := withWorkers(t, 1, programImage(t, postgresImage, postgresStart, append(files, dir+"/bin/psql")...))
	deploy := func(stack string) string {
		return "swarmnet stack deploy -c - " + stack + " <<'EOF'\n" + postgresStack + "EOF"
	}
	rows := 0
	commit := func(slot string) {
		t.Helper()
		psql := "swarmnet exec " + slot + " " + dir + "/bin/psql -XqAt -h 127.0.0.1 -U web postgres -c "
		c.awaitOutput("n1", psql+"'select count(*) from commits'", fmt.Sprintf("^%d$", rows))
		c.sh("n1", psql+"'insert into commits select generate_series(1, 100)'")
		rows += 100
		c.volume("pgdata")
	}

	t.Log("one file under two stack names")
	c.sh("n1", deploy("one"))
	fix := c.advises("n1", deploy("two"), "both write to volume pgdata", "waiting for writer one_db.1")
	commit("one_db.1")
	c.sh("n1", fix)
	commit("two_db.1")

	t.Log("scale 1, 2, 1")
	fix = c.advises("n1", "swarmnet service scale two_db=2", "waiting for writer two_db.1", "a second PostgreSQL")
	commit("two_db.1")
	c.sh("n1", fix)
	commit("two_db.1")

	t.Log("a client from the same image, and a start-first update after a restart of the daemon")
	c.sh("n2", "swarmnet run --rm --dns 127.0.0.1 -v pgdata:/data --image "+postgresImage+" -- "+dir+"/bin/psql -V")
	c.suffer("n2", daemonKilled)()
	c.sh("n1", "swarmnet service update --force --update-order start-first two_db")
	commit("two_db.1")
}

func TestContainersUpgradeStopsNoSecondWriter(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	release := releasedProgram(t, "SWARMNET_LEVEL5")
	c := cluster{labtest.Up(t, lab.Config{Binary: release, Managers: 1, Workers: 1}), t}
	c.withImage(programImage(t, witnessImage, "exec sleep 1d"), "n2")
	c.sh("n1", "swarmnet service create --name a --replicas 2 --dns 127.0.0.1 --pull never --image "+witnessImage+
		" -v data:/data --container-label swarmnet.exclusive")
	before := strings.Fields(c.sh("n2", "swarmnet ps -q"))
	for _, node := range []string{"n1", "n2"} {
		c.stopDaemon(node)
		c.succeeds(c.StartVersion(t.Context(), node, binary))
	}
	c.awaitNode("n2", "ready")
	c.advises("n1", binary+" service update --replicas 3 --label-add swarmnet.per-node-volumes=true a",
		"waiting for writer a.")
	c.sh("n1", binary+" service scale a=2")
	c.awaitRunning("a", 2)
	c.sh("n2", "swarmnet ps -q", before[0], before[1])
}
