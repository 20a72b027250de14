package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func (c cluster) volumesOf(node string) string { return c.Dir() + "/" + node + "/data/volumes" }

func TestContainersMoveWithTheirVolumes(t *testing.T) {
	longContainers(t)
	needContainers(t, "flock", "ldd", "docker", "tar")
	t.Parallel()
	c := witnesses(t)
	admin := c.laptop("admin") + "cd " + c.Dir() + "\n"
	fails := func(text string, pieces ...string) {
		t.Helper()
		c.mustScript(script{node: lab.Outside, text: admin + text, status: 1, pieces: pieces})
	}
	c.sh("n1", createWitness+" --name db -v data:/data -v wal:/wal"+onN3)
	c.sh("n1", createWitness+" --name reader -v wal:/d:ro --stop-signal KILL -- sleep 1d")
	c.sh("n1", dockerAPI+`echo row | docker exec -i -u 0 db.1 sh -c 'cat >/wal/1; truncate -s 1G /wal/1; exit 3' ||
		echo status $?; docker top db.1`, "status 3", "sleep 1d")
	fails("swarmnet volume move data n2", "constraints of service db")
	fails("swarmnet volume move dtaa n2", "no node has it")
	fails("swarmnet volume export -o x.tar data", "db.1", "stop it first")
	c.must("n1", "service", "update", "--constraint-rm", "node.hostname==n3", "db")
	fails("swarmnet volume move data n1", "no containerd")

	c.sh(lab.Outside, admin+"swarmnet volume move data n2", "stopping db.1", "stopping reader.1", "copying wal")
	c.awaitOutput("n1", pastEvents+"-f volume=data -f severity=notice --format '{{.Summary}}'",
		"^moving from n3 to n2\nmoved from n3 to n2$")
	c.runsOn("db", "n2")
	c.runsOn("reader", "n2")
	c.hasCopies("wal", "n2=current n3=outdated")
	c.sh("n1", "swarmnet volume move data n2; swarmnet exec reader busybox head -c3 /d/1", "already", "row")

	t.Log("a drain names the command, and the way back keeps the old copy")
	c.sh("n1", "swarmnet node update --availability drain n2 2>&1", "`swarmnet volume move data NODE`")
	c.sh("n1", "swarmnet exec db.1 true 2>&1 || swarmnet volume move data n3", "data.before-")
	c.runsOn("db", "n3")
	c.sh("n1", "swarmnet node update --availability active n2; swarmnet service rm db reader")
	c.sh("n3", "swarmnet volume rm $(swarmnet volume ls -qf name=before)", "wal.before-")
	c.hasCopies("wal", "n2=outdated n3=current")

	t.Log("GNU tar reads an export, and writes an import")
	c.sh(lab.Outside, admin+`mkdir x; swarmnet volume export wal 2>/dev/null | tar x -C x
		tar cSzf x.tgz -C x .; swarmnet volume import --node n2 -i x.tgz again
		test $(stat -c %b n2/data/volumes/again/1) -lt 999; stat -c %s n2/data/volumes/again/1`, "1073741824")
	fails("swarmnet volume import -i x.tgz wal", "on n3 has files")
	fails("head -c 99 x.tgz | swarmnet volume import --force wal", "incomplete")
	c.sh("n3", "head -c3 "+c.volumesOf("n3")+"/wal/1", "row")
}

func TestContainersMovesAreInterrupted(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd", "tc")
	t.Parallel()
	c := witnesses(t)
	admin := c.laptop("admin")
	c.sh("n1", createWitness+" --name db -v data:/data")
	from := c.volume("data").node
	to := map[string]string{"n2": "n3", "n3": "n2"}[from]
	const sum = "swarmnet exec db.1 busybox md5sum /data/rows"
	for _, fault := range []string{"client", "manager", "cancel", "source", "link", "target", "disk"} {
		t.Log(fault)
		rows := c.sh("n1", "swarmnet exec db.1 sh -c 'head -c 30000000 /dev/urandom >/data/rows; sync'; "+sum)
		c.sh(from, "tc qdisc add dev eth0 root tbf rate 5mbit burst 32k latency 300ms")
		if fault == "disk" {
			c.sh(to, "mount -t tmpfs -o size=3m tmpfs "+c.volumesOf(to))
		}
		logged := c.logsSince([]string{"n1"})
		move := c.startCommand(lab.Outside, "sh", "-c", admin+"exec swarmnet volume move data "+to)
		c.awaitScript(script{node: to, text: "test -s " + c.volumesOf(to) + "/.staged.*/rows"})
		end := func() {}
		switch fault {
		case "client":
			move.prints(t, "copied")
			if log := logged("n1"); strings.Contains(log, "session ended") || strings.Contains(log, "member lost") {
				t.Errorf("a full link costs heartbeats:\n%s", log)
			}
			move.stop()
		case "manager", "cancel":
			end = c.suffer("n1", daemonKilled)
		case "source":
			end = c.suffer(from, daemonKilled)
		case "link":
			end = c.suffer(from, linkCut)
		case "target":
			end = c.suffer(to, powerCut)
		case "disk":
			move.prints(t, "no space left")
			end = func() { c.awaitScript(script{node: to, text: "umount " + c.volumesOf(to)}) }
		}
		<-move.done
		if move.code == 0 && move.err == nil {
			t.Fatalf("the move has succeeded: %s", move.text())
		}
		t.Log(move.text())
		end()
		c.sh(from, "tc qdisc del dev eth0 root")
		c.hasCopies("data", from+"=current")
		if fault == "manager" || fault == "cancel" {
			c.awaitOutput("n1", "swarmnet service ps --no-trunc db", "swarmnet volume move data "+to)
		}
		if fault == "cancel" {
			c.mustSoon("n1", "volume", "move", "data", from)
		}
		if fault != "manager" {
			c.runsOn("db", from)
		}
		c.mustSoon("n1", "volume", "move", "data", to)
		c.runsOn("db", to)
		c.sh("n1", sum+"; swarmnet --node "+from+" volume rm data", rows)
		c.awaitScript(script{node: to, text: "ls -a " + c.volumesOf(to), lacks: "staged"})
		from, to = to, from
	}
}
