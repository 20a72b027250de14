package e2e

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// perNodeVolumes lets the replicas of a service have a volume on each node.
const perNodeVolumes = " --label swarmnet.per-node-volumes=true"

// witnesses returns a cluster whose two workers have witnessImage.
func witnesses(t *testing.T) cluster {
	return withWorkers(t, 2, programImage(t, witnessImage, witness+"trap exit TERM; sleep 1d & wait"))
}

// runsOn waits until the only task of a service runs, which must be on a node.
func (c cluster) runsOn(service, node string) {
	c.t.Helper()
	if got := c.awaitRunning(service, 1)[0].Node; got != node {
		c.t.Fatalf("%s runs on %s, want %s\n%s", service, got, node, c.must("n1", "volume", "ls", "--cluster"))
	}
}

// advises runs a script that must fail with the pieces, and returns the last command that it advises.
func (c cluster) advises(node, text string, pieces ...string) string {
	c.t.Helper()
	out := c.mustScript(script{node: node, text: "exec 2>&1; " + text, status: 1, pieces: pieces})
	commands := regexp.MustCompile("`(swarmnet [^`]*)`").FindAllStringSubmatch(out, -1)
	if commands == nil {
		c.t.Fatalf("%s gives no advice: %s", text, out)
	}
	return commands[len(commands)-1][1]
}

// hasCopies waits until the managers list the copies of a volume as NODE=STATE.
func (c cluster) hasCopies(name, want string) {
	c.t.Helper()
	c.awaitOutput("n1", "swarmnet volume ls --cluster -f name="+name+" --format '{{.Node}}={{.State}}' | xargs",
		"^"+want+"$")
}

// rejoin lets a worker leave the cluster and join it again.
func (c cluster) rejoin(node string) {
	c.t.Helper()
	token := c.sh("n1", "swarmnet cluster join-token -q worker")
	c.sh(node, fmt.Sprintf("swarmnet cluster leave; swarmnet cluster join --token %s %s", token, c.Addr("n1")))
}

// In these tests the data is on n3, because the scheduler would otherwise choose n2.
const onN3 = " --constraint node.hostname==n3"

func TestContainersFollowTheirVolumes(t *testing.T) {
	longContainers(t)
	needContainers(t, "flock", "ldd", "docker")
	t.Parallel()
	c := witnesses(t)
	c.sh("n1", createWitness+" --name db -v data:/data"+onN3+"; swarmnet service rm db")
	c.sh("n1", createWitness+" --name db -v data:/data")
	c.sh("n1", createWitness+" --name backup --mode replicated-job --restart-condition none -v data:/d:ro "+
		"-- cat /d/journal")
	c.runsOn("db", c.volume("data").node)
	c.awaitOutput("n1", "swarmnet volume ls --cluster --size", `data +n3 +current +backup, db +in use by db.1 +[1-9]`)
	c.sh("n1", c.advises("n1", "swarmnet volume inspect data", "n3 does"), `"Writer": "db.1"`)
	c.sh("n1", "swarmnet service rm backup")

	t.Log("doctor names a copy on another node")
	c.sh("n2", `swarmnet volume create data; touch $(swarmnet volume inspect -f '{{.Mountpoint}}' data)/stray
		swarmnet volume create data`) // the node then looks at its files
	c.hasCopies("data", "n2=outdated n3=current")
	c.scriptSays("n1", "swarmnet doctor", "volume data differs between")

	t.Log("a constraint that excludes the data ends the command, and the advice works")
	c.sh("n1", c.advises("n1", "swarmnet service update --constraint-add node.hostname==n2 db",
		"its data is on node n3", "release --stop --node n2 db.1"))
	c.runsOn("db", "n2")
	c.hasCopies("data", "n2=current n3=outdated")
	c.awaitOutput("n3", "swarmnet volume prune -af", "data")

	t.Log("a volume is in use while a service needs it")
	kept := func() (advice string) {
		c.awaitOutput("n2", "swarmnet volume ls --format {{.UsedBy}}", "^service db$")
		c.lacks("n2", dockerAPI+`swarmnet volume prune -af; docker volume prune -f --filter all=1
			docker volume ls -qf dangling=true`, "data")
		c.advises("n2", dockerAPI+"docker volume rm -f data", "service db")
		return c.advises("n2", "swarmnet volume rm data", "service db")
	}
	c.drainFor("n2", func() {
		kept()
		c.must("n1", "service", "scale", "db=0")
	})
	kept()
	c.stopDaemon("n1")
	c.stopDaemon("n2")
	c.startDaemon("n2")
	c.sh("n2", kept())
	c.lacks("n2", "swarmnet volume ls", "data")
}

// sharedStack has two services with one volume, of which only the second has a constraint.
const sharedStack = `version: "3.8"
services:
  app: {image: localhost/witness:1, dns: 127.0.0.9, volumes: ["data:/d"], command: sleep 1d, stop_signal: KILL}
  db:
    image: localhost/witness:1
    dns: 127.0.0.9
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.hostname==n3]}}
volumes: {data: {}}`

func TestContainersServicesShareVolumes(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd", "docker")
	t.Parallel()
	c := witnesses(t)
	c.sh("n1", "cat >/run/s.yml <<'END'\n"+sharedStack+"\nEND")
	c.sh("n1", "swarmnet stack deploy --resolve-image never -c /run/s.yml s")
	c.runsOn("s_app", "n3")

	t.Log("Docker's CLI cannot start a renamed database beside the old one")
	const deploy = dockerAPI + "docker stack deploy --resolve-image never -c /run/s.yml s 2>&1"
	c.sh("n1", "swarmnet stack rm s; "+deploy+"; sed -i s/db:/pg:/ /run/s.yml")
	c.runsOn("s_app", "n3")
	c.mustScript(script{node: "n1", text: deploy, status: 1, pieces: []string{"volume s_data", "--prune"}})
	c.sh("n1", deploy+" --prune")
	c.runsOn("s_pg", "n3")
	c.volume("s_data")

	t.Log("replicas have a volume on each node")
	c.sh("n1", createWitness+" --name each --replicas 2 -v both:/data"+perNodeVolumes)
	c.sh("n1", createWitness+" --name reader -v both:/d:ro 2>&1 --stop-signal KILL -- sleep 1d",
		"share volume both only where they run on the same node")
	c.must("n1", "service", "rm", "each", "reader")
	for _, node := range []string{"n2", "n3"} {
		c.awaitOutput(node, "swarmnet volume prune -af", "both")
	}
	c.hasCopies("both", "")

	t.Log("without a record, copies that were written at the same time need a decision")
	for _, node := range []string{"n2", "n3"} {
		c.sh(node, "swarmnet run -d --name w --stop-signal KILL -v both:/data"+inWitness+" -- sleep 1d")
	}
	for _, node := range []string{"n2", "n3"} {
		c.sh(node, "swarmnet exec w touch /data/more; swarmnet rm -f w")
	}
	c.hasCopies("both", "n2=diverged n3=diverged")
	c.sh("n1", c.advises("n1", createWitness+" --name one -v both:/data", "n3, written", "n2, written"))
	c.runsOn("one", "n3")

	t.Log("otherwise the last written copy is taken, and a look into an older one changes nothing")
	for _, step := range [][2]string{{"n2", "touch"}, {"n3", "touch"}, {"n2", "ls"}} {
		c.sh(step[0], "swarmnet run --rm -v turns:/data"+inWitness+" -- "+step[1]+" /data/file")
	}
	c.hasCopies("turns", "n2=outdated n3=current")
	c.sh("n1", createWitness+" --name last -v turns:/data 2>&1", "last.1 uses volume turns on n3")
	c.runsOn("last", "n3")
}

func TestContainersHostsKeepTheirSlots(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	c := witnesses(t)
	c.sh("n1", createWitness+" --name db -v data:/data"+onN3)
	c.must("n1", "service", "update", "--force", "--constraint-rm", "node.hostname==n3", "db")
	starts := func(node, want string) {
		t.Helper()
		c.awaitOutput("n1", "grep -c start "+c.Dir()+"/"+node+"/data/volumes/data/journal", "^"+want+"$")
	}
	starts("n3", "2")
	c.rejoin("n3")
	starts("n3", "3")
	c.runsOn("db", c.volume("data").node)

	// clone boots a copy of n3's disk on n2, while n3 is off.
	clone := func() (startOriginal func()) {
		startOriginal, startClone := c.suffer("n3", powerCut), c.suffer("n2", powerCut)
		c.sh("n1", "cd "+c.Dir()+"; rm -r n2/data; cp -a n3/data n2/")
		startClone()
		c.scriptSays("n1", "swarmnet service ps --no-trunc db", "it may be a clone of n3")
		return startOriginal
	}
	clone()()
	starts("n3", "4")
	c.scriptSays("n2", "swarmnet cluster info", "uses this node's identity")
	starts("n2", "3")

	clone()
	c.sh("n1", c.advises("n1", "swarmnet doctor db", "node confirm"))
	starts("n2", "5")
}

// TestContainersBackUpAVolume restores a running task's volume on another node, with its owners and modes.
func TestContainersBackUpAVolume(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.withImage(programImage(t, witnessImage, witness+"trap exit TERM; sleep 1d & wait"), "n1", "n2")
	c.sh("n1", createWitness+" --name db -v pgdata:/data")
	c.runsOn("db", c.volume("pgdata").node)
	c.sh("n1", "swarmnet exec $(swarmnet ps -q) sh -c 'head -c 9000000 /dev/urandom >/data/rows; chmod 600 /data/rows'")
	c.sh("n1", "cd "+c.Dir()+`
		swarmnet volume export --pause -o pgdata.tar pgdata
		swarmnet volume import --activate --stop --node n2 -i pgdata.tar pgdata`)
	c.runsOn("db", "n2")
	c.sh("n1", "cd "+c.Dir()+"; set n?/data/volumes/pgdata/rows; cmp $1 $2; stat -c '%u %a' $2", "1000 600")
}

func TestContainersUpgradeFindsVolumes(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	release := releasedProgram(t, "SWARMNET_LEVEL4")
	c := cluster{labtest.Up(t, lab.Config{Binary: release, Managers: 1, Workers: 2}), t}
	c.withImage(programImage(t, witnessImage, witness+"trap exit TERM; sleep 1d & wait"), "n2", "n3")
	for _, name := range []string{"gone", "idle"} {
		c.sh("n1", createWitness+" --name "+name+" -v "+name+":/data"+onN3)
		c.volume(name)
	}
	c.sh("n1", "swarmnet service rm gone; swarmnet service scale idle=0")
	for _, node := range []string{"n3", "n1", "n2"} {
		c.stopDaemon(node)
		c.succeeds(c.StartVersion(t.Context(), node, binary))
	}
	c.awaitOutput("n1", binary+" volume ls --cluster", `gone +n3 +current .*ago\nidle +n3 +current +idle`)
	c.awaitNode("n2", "ready")
	c.sh("n1", createWitness+" --name again -v gone:/data")
	c.runsOn("again", "n3")
	c.scriptSays("n3", "swarmnet volume rm idle", "in use by service idle")
}

func TestE2EManyVolumesCostNoTraffic(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	dir := c.Dir() + "/n2/data/volumes"
	c.sh("n2", "mkdir -p "+dir+"; cd "+dir+"; seq 10000 | xargs mkdir; seq -f %g/file 10000 | xargs touch")
	c.stopDaemon("n2")
	sent := func() int { return decode[int](t, c.sh("n2", `set $(grep eth0: /proc/net/dev); echo ${10}`)) }
	before := sent()
	c.startDaemon("n2")
	const current = "swarmnet volume ls --cluster | grep -c current"
	c.awaitOutput("n1", current, "^10000$")
	list := sent() - before
	// Each new volume is found by one of the node's regular checks, so these have run meanwhile.
	for _, name := range []string{"10001", "10002", "10003"} {
		c.sh("n2", "cd "+dir+"; mkdir -p .new/file; mv .new "+name)
		c.hasCopies(name, "n2=current")
	}
	idle := sent() - before - list
	t.Logf("the list took %d bytes, and three checks with all other traffic %d", list, idle)
	if idle > list/2 {
		t.Error("the node repeats its list")
	}
}
