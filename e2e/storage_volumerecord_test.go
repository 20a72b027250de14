package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// sleeps ends a createWitness whose task does not write by itself.
const sleeps = " --stop-signal KILL -- sleep 1d"

func parallelWitnesses(t *testing.T) cluster {
	needContainers(t, "flock", "ldd", "docker")
	t.Parallel()
	return witnesses(t)
}

// stores writes a text to /data/f of a service's first slot, and finds waits until that file has it.
func (c cluster) stores(service, text string) {
	c.t.Helper()
	c.sh("n1", "swarmnet exec "+service+".1 sh -c 'echo "+text+" >/data/f'")
}

func (c cluster) finds(service, text string) {
	c.t.Helper()
	c.awaitOutput("n1", "swarmnet exec "+service+".1 sh -c 'cat /data/f 2>/dev/null || echo nothing'", "^"+text+"$")
}

// adviceFor waits until the tasks of a service show a text, and returns the last command that they advise.
func (c cluster) adviceFor(service, text string) string {
	c.t.Helper()
	c.scriptSays("n1", "swarmnet service ps --no-trunc "+service, text)
	return c.advises("n1", "swarmnet service ps --no-trunc "+service+" 2>&1 | grep -F '"+text+"' | sed -n 1p; false")
}

func TestContainersKeepTheRecordedCopy(t *testing.T) {
	longContainers(t)
	c := parallelWitnesses(t)
	const db = createWitness + " --name db -v data:/data" + sleeps
	c.sh("n1", db)
	c.runsOn("db", "n2")
	c.stores("db", "rows")

	t.Log("a second replica is written later")
	c.sh("n1", `swarmnet service update --replicas 2 --label-add swarmnet.per-node-volumes=true db
		swarmnet exec db.2 touch /data/f
		swarmnet service scale db=1; swarmnet service rm db`)
	c.hasCopies("data", "n2=current n3=per-node")
	c.sh("n1", db)
	c.finds("db", "rows")

	t.Log("a reader is released with its writer")
	c.sh("n1", createWitness+" --name backup -v data:/data:ro"+sleeps)
	c.sh("n1", "swarmnet service release --stop --node n3 db.1 2>&1", "takes backup.1 along", "stays on n2")
	c.sh("n1", pastEvents, "db.1 reassigned from n2 to n3", "outdated on n2")
	c.finds("backup", "")
	c.runsOn("db", "n3")
	c.sh("n1", "swarmnet service release backup.1 2>&1", "has already gone to n3")

	t.Log("writers whose constraints exclude each other")
	c.sh("n1", createWitness+" --name left -v own:/data --constraint node.hostname==n2")
	c.sh("n1", createWitness+" --name right -v own:/data --label swarmnet.per-node-volumes=true 2>&1"+onN3,
		"cannot share volume own")
	c.hasCopies("own", "n2=current n3=current")
}

func TestContainersWaitForMissingData(t *testing.T) {
	slowContainers(t)
	c := parallelWitnesses(t)
	c.sh("n1", createWitness+" --name db -v data:/data"+onN3+sleeps)
	c.sh("n1", createWitness+" --name each --mode global -v data:/data:ro"+onN3+sleeps)
	c.stores("db", "rows")
	volumes := c.volumesOf("n3")
	c.awaitOutput("n1", "cat "+volumes+".json", "HasData")
	boot := func(script string) (advice string) {
		start := c.suffer("n3", powerCut)
		c.sh("n1", script)
		start()
		c.hasCopies("data", "n3=missing")
		c.adviceFor("each", "volume data is missing")
		return c.adviceFor("db", "volume data is missing on node n3")
	}
	for _, dir := range []string{volumes, volumes + "/data"} {
		t.Log("an empty mount point at", dir)
		forget := boot("mv " + dir + " " + c.Dir() + "/disk; mkdir " + dir)
		c.scriptSays("n1", "swarmnet doctor", "volume forget data n3")
		c.scriptSays("n3", "swarmnet run --rm -v data:/data"+inWitness+" -- touch /data/f", "mount its disk")
		c.sh("n1", "rm -r "+dir+"; mv "+c.Dir()+"/disk "+dir)
		c.finds("db", "rows")
		c.awaitRunning("each", 1)
		c.advises("n1", forget, "no such copy")
	}
	c.sh("n1", boot("rm -r "+volumes+"/data"), "forgot")
	c.finds("db", "nothing")
	c.awaitRunning("each", 1)

	t.Log("the volume of a removed node")
	c.stores("db", "rows")
	c.must("n1", "service", "rm", "db", "each")
	c.must("n1", "node", "rm", "--force", "n3")
	c.scriptSays("n1", "swarmnet doctor", "volume forget data")
	c.must("n1", "volume", "forget", "data")
	c.hasCopies("data", "")
	c.sh("n1", createWitness+" --name db -v data:/data")
}

func TestContainersRestoreLearnsOfMoves(t *testing.T) {
	slowContainers(t)
	c := parallelWitnesses(t)
	c.sh("n3", "swarmnet cluster leave")
	c.mustSoon("n1", "node", "rm", "--force", "n3")
	c.sh("n1", createWitness+" --name db -v data:/data"+sleeps)
	c.stores("db", "stale")
	backup := c.backUp()
	join := func() {
		token := c.sh("n1", "swarmnet cluster join-token -q worker")
		c.awaitScript(script{node: "n3", text: "swarmnet cluster leave --force || true; " +
			"swarmnet cluster join --token " + token + " " + c.Addr("n1").String()})
	}
	join()
	c.mustSoon("n1", "volume", "move", "data", "n3")
	c.stores("db", "rows")
	for _, why := range []string{"only an outdated copy", "moved after the cluster"} {
		c.must("n1", "cluster", "restore", "--force", backup)
		c.scriptSays("n1", "swarmnet service ps --no-trunc db", why)
		join()
		c.finds("db", "rows")
		c.awaitOutput("n2", "swarmnet volume prune -af >/dev/null; swarmnet volume ls -q", "^$")
	}
}

// backedUpStack has a service that mounts the volumes of two others.
const backedUpStack = `version: "3.8"
x-idle: &idle {image: localhost/witness:1, dns: 127.0.0.9, command: sleep 1d, stop_signal: KILL}
services:
  db: {<<: *idle, volumes: ["db:/data"]}
  files: {<<: *idle, volumes: ["files:/data"]}
  backup: {<<: *idle, volumes: ["db:/db:ro", "files:/data:ro"], depends_on: [db, files]}
volumes: {db: {}, files: {}}`

func TestContainersGroupsHaveNoDeadEnds(t *testing.T) {
	slowContainers(t)
	c := parallelWitnesses(t)
	c.sh("n1", "cat >/run/s.yml <<'END'\n"+backedUpStack+"\nEND")
	c.sh("n1", "swarmnet stack deploy --resolve-image never -c /run/s.yml s; swarmnet stack rm s")

	t.Log("a backup service that comes later")
	c.sh("n1", createWitness+" --name db -v db:/data --constraint node.hostname==n2"+sleeps)
	c.sh("n3", "mkdir /run/conf")
	c.sh("n1", createWitness+" --name files -v files:/data --mount type=bind,src=/run/conf,dst=/conf,ro"+onN3+sleeps)
	c.must("n1", "service", "update", "--constraint-rm", "node.hostname==n3", "files")
	c.stores("files", "photos")
	move := c.advises("n1", createWitness+" --name backup -v db:/db:ro -v files:/data:ro"+sleeps,
		"volume move files n2")
	c.mustScript(script{node: "n1", text: move + " 2>&1", status: 1, pieces: []string{"/run/conf, which n2 lacks"}})
	c.sh("n2", "mkdir /run/conf")
	c.sh("n1", move)
	c.finds("backup", "photos")

	t.Log("an update passes over a cache on a drained node")
	c.sh("n1", createWitness+" --name cache --replicas 3 -v cache:/data"+perNodeVolumes+sleeps)
	c.must("n1", "node", "update", "--availability", "drain", "n2")
	c.sh("n1", "swarmnet service update --env-add NEW=1 cache 2>&1", "2 of 3", "waits for its data on node n2")
	c.sh("n3", "for id in $(swarmnet ps -q); do swarmnet exec $id sh -c 'echo -n $NEW'; done", "11")
	c.must("n1", "node", "update", "--availability", "active", "n2")
	c.awaitRunning("cache", 3)

	t.Log("a service that a deploy keeps with its folder")
	const deploy = "swarmnet stack deploy --compose --resolve-image never -c /run/s.yml c"
	c.sh("n3", "mkdir /run/site; touch /run/site/page")
	c.sh("n1", `sed -i 's|"files:/data"|&, "/run/site:/site"|' /run/s.yml; `+deploy)
	c.stores("c_files", "photos")
	c.sh("n2", "mkdir /run/site; touch /run/site/page")
	c.sh("n1", "swarmnet volume move --force c_db n2; swarmnet stack rm c; "+deploy)
	c.runsOn("c_files", "n2")
	c.finds("c_backup", "photos")
}

func TestContainersRestoreLearnsOfLeftFolders(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t).project(t, "shop", shopWithReader)
	s.ownFolders()
	s.run(0, composeShop)
	backup := s.backUp()
	s.sh("n2", "echo later >/run/shop/data/f")
	s.run(0, "swarmnet service release --stop --node n2 shop_db.1")
	s.reads("shop_backup", "/data/f", "later")
	s.awaitOutput("n3", "swarmnet ps -q", "^$")
	s.must("n1", "cluster", "restore", "--force", backup)
	s.awaitNode("n2", "ready")
	fix := s.adviceFor("shop_db", "it has left the copy of /run/shop/data on n3")
	s.run(1, composeShop, "it has left the copy of /run/shop/data on n3")
	s.run(0, fix)
	s.reads("shop_db", "/data/f", "later")
	s.reads("shop_backup", "/data/f", "later")
}

func TestContainersUpgradeMovesNoTask(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	release := releasedProgram(t, "SWARMNET_LEVEL5")
	c := cluster{labtest.Up(t, lab.Config{Binary: release, Managers: 1, Workers: 2}), t}
	c.withImage(programImage(t, witnessImage, "exec sleep 1d"), "n2", "n3")
	for _, flags := range []string{
		"db -v data:/data", "backup -v data:/data:ro", "cache --replicas 2 -v cache:/data",
		"left -v own:/data --constraint node.hostname==n2", "right -d -v own:/data" + onN3,
	} {
		c.sh("n1", createWitness+" --name "+flags+sleeps)
	}
	c.stores("db", "stale")
	c.mustSoon("n1", "service", "release", "--stop", "--node", "n3", "db.1", "right.1") // this leaves the backup behind
	c.finds("db", "nothing")
	writers := []string{"db", "cache", "left", "right"}
	for _, service := range writers {
		c.finds(service, "nothing")
		c.stores(service, service)
	}
	tasks := "swarmnet service ps -q -f desired-state=running backup " + strings.Join(writers, " ")
	before := c.sh("n1", tasks)
	for _, node := range []string{"n3", "n1", "n2"} {
		c.stopDaemon(node)
		c.succeeds(c.StartVersion(t.Context(), node, binary))
	}
	c.awaitOutput("n1", "cat "+c.volumesOf("n2")+".json", `"Left"`)
	c.hasCopies("own", "n2=current n3=current")
	c.scriptSays("n1", binary+" doctor backup", "may be outdated")
	if now := c.sh("n1", tasks); now != before {
		t.Errorf("the tasks were\n%s\nand are\n%s", before, now)
	}
	c.sh("n1", c.advises("n1", binary+" doctor backup"))
	c.finds("backup", "db")
	for _, service := range writers {
		c.must("n1", "service", "update", "--force", service)
		c.finds(service, service)
	}
}
