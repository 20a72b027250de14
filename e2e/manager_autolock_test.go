package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// unlockKeyIn returns the unlock key in a command's output.
func (c cluster) unlockKeyIn(out string) string {
	c.t.Helper()
	key := regexp.MustCompile(`SNKEY-1-\w+`).FindString(out)
	if key == "" {
		c.t.Fatalf("no unlock key in %q", out)
	}
	return key
}

func (c cluster) awaitLockState(node, want string) {
	c.t.Helper()
	c.scriptSays(node, "swarmnet cluster info -f '{{.State}} {{.Role}} autolock={{.Autolock}}'", want)
}

// crashDaemon kills a node's daemon, starts it again, and waits for a state.
func (c cluster) crashDaemon(node, want string, daemonArgs ...string) {
	c.t.Helper()
	if err := errors.Join(c.Stop(node, true), c.Start(c.t.Context(), node, daemonArgs...)); err != nil {
		c.t.Fatal(err)
	}
	c.awaitLockState(node, want)
}

func (c cluster) unlock(node, key string) {
	c.t.Helper()
	c.bash(node, "swarmnet cluster unlock <<<"+key)
}

func (c cluster) awaitManagers(nodes, managers int) {
	c.t.Helper()
	if err := c.WaitFormed(c.t.Context(), nodes, managers, labtest.Patience(time.Minute)); err != nil {
		c.t.Fatal(err)
	}
}

// diskIsSealed checks that no file of a node has a node's key, a data key or an unlock key.
func (c cluster) diskIsSealed(node string) {
	c.t.Helper()
	data := filepath.Join(c.Dir(), node, "data")
	c.bash(node, "grep -q SealedKey "+data+"/manager*/seat.json")
	if found := c.bash(node, `grep -rlasF -e 'PRIVATE KEY' -e '"Key":"' -e SNKEY- `+data+" || true"); found != "" {
		c.t.Errorf("%s has keys in %s", node, found)
	}
}

func TestE2EAutolock(t *testing.T) {
	slow(t)
	config := lab.Config{Binary: binary, Managers: 3, Workers: 1, InitArgs: []string{"--node-down-after", "5m"}}
	c := cluster{labtest.Up(t, config), t}
	c.bash("n1", "swarmnet service create --name web --mode global -p 8080:80 -- swarmnet whoami")
	tasks := fmt.Sprint(ids(c.runningTasks("n1", "web")))
	l := c.load(20, web("n3"), web("n4"))
	begun := time.Now()
	c.refused("n1", 1, []string{"autolock is off"}, "cluster", "unlock-key", "--rotate")
	c.refused("n1", 1, []string{"not locked"}, "cluster", "unlock")
	first := c.unlockKeyIn(c.must("n1", "cluster", "update", "--autolock"))
	for _, n := range three {
		c.diskIsSealed(n)
	}
	c.scriptSays("n1", "swarmnet cluster unlock-key --rotate >/dev/full", "it was not changed")
	c.scriptSays("n2", "swarmnet cluster update --autolock", first)
	c.crashDaemon("n4", "active worker autolock=false")

	t.Log("a locked manager says so, and works as a worker")
	c.crashDaemon("n3", "locked manager")
	for _, command := range []string{
		"node ls", "service create -- true", "service logs web", "network create -d overlay x", "inspect nothing",
		"network inspect nothing", "cluster unlock-key", "cluster backup -", "cluster init --force-new-cluster",
		"cluster leave", "cluster update --autolock=false",
	} {
		c.refused("n3", 1, []string{"is locked", "`swarmnet cluster unlock`"}, strings.Fields(command)...)
	}
	c.scriptSays("n3", "swarmnet cluster info", "swarmnet cluster unlock")
	c.scriptSays("n3", `exec 3<>/dev/tcp/127.0.0.1/9747; printf 'GET /readyz HTTP/1.0\n\n' >&3; cat <&3`, "is locked")
	c.scriptSays("n1", "swarmnet node ls", `manager "n3" is locked`)
	for node, want := range map[string]string{"n1": "is locked", "n3": "swarmnet cluster unlock"} {
		if out := c.bash(node, "swarmnet doctor -q || true", want); strings.Contains(out, "4747") {
			t.Errorf("doctor on %s blames the port of the locked manager:\n%s", node, out)
		}
	}
	c.refused("n1", 1, []string{"no majority"}, "node", "demote", "n2")
	c.bash("n1", "swarmnet service create --name new --constraint node.hostname==n3 -p 8081:80 -- swarmnet whoami")
	c.answers(port("n3", 8081))
	c.scriptSays("n3", "swarmnet cluster unlock", "is empty")
	c.scriptSays("n3", "swarmnet cluster unlock <<<"+first[:40], "is malformed")
	c.scriptSays("n3", "swarmnet cluster unlock <<<SNKEY-1-"+strings.Repeat("0", 64), "does not unlock")

	t.Log("it misses two rotations of the key, follows one of the root, and takes the newest key")
	c.must("n1", "cluster", "unlock-key", "--rotate")
	c.scriptSays("n2", "swarmnet cluster unlock-key --rotate", `manager "n3" has not changed yet`)
	c.must("n1", "cluster", "ca", "--rotate")
	key := c.unlockKeyIn(c.must("n1", "cluster", "unlock-key", "-q"))
	c.unlock("n3", key)
	c.scriptSays("n3", "grep -c 'keys anew' "+c.Log("n3"), "2")

	t.Log("all managers are locked")
	for _, n := range three {
		c.crashDaemon(n, "locked manager")
	}
	c.scriptSays("n3", "swarmnet cluster unlock <<<"+first, "does not unlock")
	c.unlock("n3", key)
	c.unlock("n1", key)
	c.scriptSays("n1", "swarmnet node ls", `manager "n2" is locked`)
	if n := c.bash("n3", "grep -c 'keys anew' "+c.Log("n3")); n != "2" {
		t.Errorf("n3 has stored its keys %s times: it must not apply former settings from its log", n)
	}

	t.Log("a locked manager is demoted and promoted, and so is a worker")
	c.scriptSays("n1", "swarmnet node demote n2 && echo accepted", "accepted") // once the others have sessions
	c.awaitLockState("n2", "active worker autolock=true")
	c.must("n1", "node", "promote", "n2", "n4")
	c.awaitLockState("n2", "locked manager")
	c.unlock("n2", key)
	c.awaitManagers(4, 4)
	c.diskIsSealed("n2")
	c.diskIsSealed("n4")
	c.scriptSays("n1", "swarmnet node demote n4 && echo accepted", "accepted")
	c.awaitLockState("n4", "active worker autolock=false")

	t.Log("autolock is turned off while a manager is locked")
	c.crashDaemon("n2", "locked manager")
	c.scriptSays("n1", "swarmnet cluster update --autolock=false", `manager "n2" has not changed yet`)
	c.unlock("n2", key)
	c.awaitLockState("n2", "active manager autolock=false")
	c.crashDaemon("n2", "active manager autolock=false")
	c.awaitManagers(4, 3)
	l.since(begun)
	if now := fmt.Sprint(ids(c.runningTasks("n1", "web"))); now != tasks {
		t.Errorf("tasks were replaced: %s became %s", tasks, now)
	}
}

// TestE2EAutolockRecovery takes the only manager through a power cut, a new raft group and a backup.
func TestE2EAutolockRecovery(t *testing.T) {
	long(t)
	t.Parallel()
	c := hosts(t, 1)
	key := c.unlockKeyIn(c.must("n1", "cluster", "init", "--autolock"))
	c.diskIsSealed("n1")
	c.bash("n1", "swarmnet service create --name web --restart-delay 10ms -p 8080:80 -- swarmnet whoami")
	backup := filepath.Join(t.TempDir(), "backup")
	c.must("n1", "cluster", "backup", backup)
	if err := errors.Join(c.Kill("n1"), c.Start(t.Context(), "n1")); err != nil {
		t.Fatal(err)
	}
	c.awaitLockState("n1", "locked manager")
	c.unlock("n1", key)
	c.answers(web("n1"))

	c.must("n1", "cluster", "update", "--autolock=false")
	c.must("n1", "cluster", "init", "--force-new-cluster") // it keeps the former log with its key
	second := c.unlockKeyIn(c.must("n1", "cluster", "update", "--autolock"))
	c.scriptSays("n1", "swarmnet cluster init --force-new-cluster", second)
	c.diskIsSealed("n1")
	c.crashDaemon("n1", "locked manager")
	c.answers(web("n1"))

	// The second key is lost. The backup has the first.
	c.scriptSays("n1", "head -c 18 "+backup, "age-encryption.org")
	restore := " | swarmnet cluster restore --force " + backup
	c.scriptSays("n1", "echo "+second+restore+" 2>&1 || true", "the unlock key at the time of the backup")
	c.scriptSays("n1", "echo "+key+restore, key)
	c.bash("n1", "ls "+c.Dir()+"/n1/data/manager.old-*/identity-*/node.key")
	c.diskIsSealed("n1")
	c.crashDaemon("n1", "locked manager")
	c.unlock("n1", key)
	c.must("n1", "service", "inspect", "web")
}
