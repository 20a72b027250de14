package e2e

import (
	"testing"
)

// supervised checks the signals, the log, exec and the exit status of a container that runs echoing.
func (p page) supervised(name string) {
	p.t.Helper()
	p.printsSoon("up", "logs", name)
	p.types("n1", "kill -s USR2 "+name)
	p.printsSoon("heard", "logs", name)
	p.gives("exec "+name+" echo inside", "inside")
	p.gives("stop -t 600 "+name+" && swarmnet wait "+name, name+" 7")
}

func TestContainersLeaveTheirShimAsItWas(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	p.types("n1", "run -d --name neighbour"+echoing)
	const files = "ls /proc/$(" + sharedShims + ")/fd | wc -l"
	before := p.sh("n1", files)

	p.types("n1", "run -d --name flood"+quietWhoami+" sh -c 'while :; do echo flood; done'")
	p.types("n1", "run -d -it --name odd"+quietWhoami+" sh")
	p.types("n1", "exec odd sh -c 'dd if=/dev/null of=/etc/group bs=1M seek=65'")
	p.fails(126, "exec -u 5 odd true", "/etc/group has more than")
	p.fails(127, "run --rm"+quietWhoami+" missing", "missing")
	p.types("n1", "service create --name checked --on-node-loss fence "+
		"--health-cmd true --health-interval 1s"+quietWhoami)
	p.sh("n1", "test $("+sharedShims+" | wc -l) = 1")
	p.types("n1", "rm -f flood odd && swarmnet service rm checked")
	p.awaitOutput("n1", "n=$("+files+"); echo $n $((n <= "+before+"))", " 1$")

	p.supervised("neighbour")
	p.awaitOutput("n1", sharedShims, "^$")
}

// A shim that wakes up must leave the next run of a container alone.
func TestContainersOutlastTheStallOfTheirShim(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	p.types("n1", "run -d --name neighbour"+echoing)
	p.types("n1", "run -d --name again --network host"+echoing)
	p.sh("n1", sharedShims+" >/run/stalled; kill -STOP $(cat /run/stalled)")
	p.types("n1", "stop -t 0 again")
	p.types("n1", "start again")
	p.awaitOutput("n1", "swarmnet logs again | grep -c up", "^2$")
	p.sh("n1", "kill -CONT $(cat /run/stalled)")
	p.supervised("neighbour")
	p.awaitOutput("n1", sharedShims+" | grep -xf /run/stalled", "^$")
	p.supervised("again")
}

func TestContainersAreFencedOneByOne(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	p.types("n1", "run -d --name neighbour"+echoing)
	p.types("n1", "service create --name db --on-node-loss fence --fence-after 15s"+echoing)
	if err := p.Stop("n1", true); err != nil {
		t.Fatal(err)
	}
	p.awaitOutput("n1", "ctr -n swarmnet tasks ls | grep -c RUNNING", "^1$")
	p.startDaemon("n1")
	p.supervised("neighbour")
}

func TestContainersAreAdoptedFromTheShimsOfLevel4(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	release := releasedProgram(t, "SWARMNET_LEVEL4")
	t.Parallel()
	p := page{hosts(t, 1)}
	p.withWhoami("n1")
	p.stopDaemon("n1")
	p.succeeds(p.StartVersion(t.Context(), "n1", release))
	p.sh("n1", release+" run -d --name old"+echoing)
	p.stopDaemon("n1")
	p.startDaemon("n1")
	p.types("n1", "run -d --name new"+echoing)
	p.supervised("old")
	p.supervised("new")
	p.types("n1", "start old new")
	p.shareRuntimeShim("old", "new", true)
}

func TestContainersAreAdoptedFromAStalledShim(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	p.types("n1", "network create app")
	p.types("n1", "run -d --name kept --network app"+echoing)
	p.types("n1", "run -d --name removed"+echoing)
	p.types("n1", "run -d --name program -- sleep 1d")
	p.stopDaemon("n1")
	p.sh("n1", "pgrep -f '^swarmnet shim( containers)?$' >/run/stalled; kill -STOP $(cat /run/stalled)")
	p.startDaemon("n1")
	p.types("n1", "rm -f removed")
	p.awaitContainers("n1", 1)

	p.sh("n1", "kill -CONT $(cat /run/stalled)")
	p.printsSoon("Name:", "exec", "kept", "nslookup", "-type=a", "kept.")
	p.gives("exec program echo inside", "inside")
	p.supervised("kept")
}
