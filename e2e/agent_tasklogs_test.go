package e2e

import (
	"strings"
	"testing"
)

func (c cluster) logsOf(node string) string { return c.Dir() + "/" + node + "/data/task-logs" }

// powerCycle cuts the power of a node and boots it.
func (c cluster) powerCycle(node string) {
	c.t.Helper()
	c.succeeds(c.Kill(node))
	c.startDaemon(node)
}

func TestE2ELogsOutliveTaskAndBoot(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerAndWorker(t)
	const create = "swarmnet service create -d --constraint node.role==worker --restart-condition none --name "
	c.sh("n1", create+"failed -- sh -c 'echo why; exit 3'; "+create+"up -- sh -c 'echo fine; sleep 1d'")
	c.sh("n2", "swarmnet run --name box -- echo once; swarmnet run --rm -- echo gone; swarmnet run --name mute -- true")
	c.scriptSays("n1", "swarmnet service logs up", "fine")
	c.scriptSays("n1", "swarmnet service ps failed", "Failed")
	c.awaitOutput("n2", "ls "+c.logsOf("n2")+" | wc -l", "^3$")

	c.powerCycle("n2")
	for service, text := range map[string]string{"failed": "why", "up": "fine"} {
		c.scriptSays("n1", "swarmnet service logs "+service, text)
		task := strings.Fields(c.must("n1", "service", "ps", "-q", service))[0]
		c.sh("n1", "swarmnet logs "+task, text)
		c.sh("n2", "swarmnet logs "+task, text)
	}
	c.sh("n2", "swarmnet logs mute; swarmnet logs -f box", "once")
	c.sh("n2", "swarmnet start -a box >/dev/null; swarmnet logs box", "once\nonce")

	c.sh("n2", "swarmnet cluster leave; swarmnet logs box", "once")
	c.awaitOutput("n2", "ls "+c.logsOf("n2")+" | wc -l", "^1$")
	c.powerCycle("n2")
	c.must("n2", "rm", "box")
	c.awaitOutput("n2", "ls "+c.logsOf("n2")+" | wc -l", "^0$")
	c.stopForReset("n2")
	c.sh("n2", "swarmnet daemon reset; test ! -e "+c.logsOf("n2"))
}

func TestE2EServiceLogsOfAnIncident(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.sh("n1", `swarmnet cluster init; swarmnet service create -d --name s -- sh -c '
		echo before; echo incident; echo after; seq -f %01000g 7000; echo last; exec sleep 1d'`)
	const logs = "swarmnet service logs --raw s "
	c.scriptSays("n1", logs+"--tail 1", "last")
	words := strings.Fields(c.sh("n1", logs+"-t | grep -v ' 0'"))
	if len(words) != 8 {
		t.Fatalf("of 7 MB, the log has only %q", words)
	}
	since, until := " --since "+words[2], " --until "+words[4]
	for flags, want := range map[string]string{
		until: "before\nincident", since + until: "incident", "--tail 1" + until: "incident",
		"--follow" + until: "before\nincident",
		"--follow --tail 1 --until $(date -u -d '2 seconds' +%FT%TZ)": "last",
	} {
		if got := strings.TrimSpace(c.sh("n1", logs+flags)); got != want {
			t.Errorf("%s: got %.100q, want %q", flags, got, want)
		}
	}
	c.sh("n1", logs+"--until never 2>&1 || echo status $?", "--until", "status 2")
}

func TestE2ELogsLeaveWithTheHistory(t *testing.T) {
	slow(t)
	c := managerAndWorker(t)
	c.sh("n1", "swarmnet service create -d --name s --constraint node.role==worker -- sh -c 'echo why; exit 3'")
	c.scriptSays("n1", "swarmnet service logs s", "why")
	c.succeeds(c.Kill("n2"))
	c.must("n1", "service", "rm", "s")
	c.startDaemon("n2")
	c.awaitOutput("n2", "ls "+c.logsOf("n2")+" | wc -l", "^0$")
}

func TestE2ELogsLeaveRoomOnTheDisk(t *testing.T) {
	slow(t)
	c := hosts(t, 1, "--task-log-budget", "4m")
	dir := c.logsOf("n1")
	c.sh("n1", "mkdir "+dir+"; mount -t tmpfs -o size=32m tmpfs "+dir)
	c.sh("n1", `swarmnet run --name quiet -- echo kept
		for i in 1 2 3 4 5 6; do swarmnet run --name loud$i -- seq 45000 >/dev/null; done`)
	c.awaitOutput("n1", "du -sm "+dir, `^[1-5]\s`)
	c.sh("n1", "swarmnet logs quiet; swarmnet logs --tail 1 loud1", "kept\n45000")

	c.sh("n1", "head -c 27m /dev/zero >"+dir+"/filler; swarmnet run --name late -- seq 1000 >/dev/null")
	c.sh("n1", "swarmnet logs late 2>&1", "1000 dropped (3893 bytes): the disk is nearly full")
	c.awaitOutput("n1", "du -sm --exclude filler "+dir, `^[12]\s`)
	c.sh("n1", "rm "+dir+"/filler; swarmnet start -a late >/dev/null; swarmnet logs late", "999\n1000")
}

func TestE2ELogsOfTheReleaseMoveToTheDisk(t *testing.T) {
	slow(t)
	release := releasedProgram(t, "SWARMNET_LEVEL5")
	c := hosts(t, 1)
	c.stopDaemon("n1")
	c.succeeds(c.StartVersion(t.Context(), "n1", release))
	c.sh("n1", "old="+release+`; $old cluster init; $old run -d --name box -- sh -c 'echo run; exec sleep 1d'
		$old service create --name s -e V=old -- sh -c 'echo $V; exec sleep 1d'`)
	c.stopDaemon("n1")
	c.succeeds(c.StartVersion(t.Context(), "n1", binary))
	c.scriptSays("n1", "swarmnet logs box; swarmnet service logs --raw s", "run\nold")
	c.sh("n1", "swarmnet restart box; swarmnet service update --env-add V=new s")
	c.awaitOutput("n1", "cat "+c.logsOf("n1")+"/*/log | wc -l", "^4$")
	c.powerCycle("n1")
	c.scriptSays("n1", "swarmnet logs box; swarmnet service logs --raw s", "run\nrun\nold\nnew")
}

func TestContainersLogsSurviveABurstAndAHungDisk(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker", "flock", "ldd")
	t.Parallel()
	c := witnesses(t)
	c.sh("n1", createWitness+` -d --name s --constraint node.hostname==n2 --restart-condition none \
		--log-opt max-size=20m -- busybox seq 300000`)
	c.scriptSays("n1", "swarmnet service ps s", "Complete")
	c.powerCycle("n2")
	c.bash("n2", `export DOCKER_HOST=unix:///run/swarmnet/docker.sock
		docker logs $(docker ps -aq) | cmp - <(seq 300000)`)

	// To open a FIFO without a reader hangs as a dead disk does.
	c.sh("n2", `swarmnet run --name hung -- seq 300000 >/dev/null
		dir=`+c.logsOf("n2")+`/$(swarmnet inspect -f {{.ID}} hung); mkfifo $dir/log.new
		swarmnet start -a hung | tail -n 1; swarmnet wait hung
		mv $dir/log.new $dir/fifo; touch $dir/log.new; cat $dir/fifo`, "300000\n0")
	c.scriptSays("n2", "swarmnet logs --tail 1 hung", "300000")
	c.sh("n2", "swarmnet logs hung 2>&1 >/dev/null", "bytes): the disk is too slow")
}

func TestContainersShortDiskLosesOnlyUnneededImages(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	c := hosts(t, 1)
	dir := c.Dir() + "/n1/containerd/io.containerd.content.v1.content"
	c.sh("n1", "mkdir -p "+dir+"; mount -t tmpfs -o size=64m,nr_inodes=1000 tmpfs "+dir+"; swarmnet cluster init")
	c.startContainerd("n1")
	c.awaitContainerd("n1")
	r := c.serveRegistry("n1")
	push := func(word string) string { return r.Push("1", buildOf(t, word).Archive(apiImage)) }
	previous := push("previous")
	c.sh("n1", createBuild+apiImage+" --name api")
	current := push("current")
	c.sh("n1", "swarmnet service update --image "+apiImage+" api")
	unneeded := push("unneeded")
	c.sh("n1", loadBuild(t, "localhost/only:1", "loaded")+createBuild+apiImage+" --name gone; swarmnet service rm gone")
	c.awaitContainers("n1", 1)
	const images = "swarmnet images --format json"
	c.sh("n1", images, unneeded)

	c.sh("n1", "cd "+dir+"; touch $(seq $(($(df --output=iavail . | tail -1) - 40)))")
	c.awaitOutput("n1", images+" | grep -c "+unneeded, "^0$")
	c.sh("n1", images, previous, current, "localhost/only")
}
