package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// pairAndSpareHost returns three hosts, of which n1 and n2 are a cluster with the attachable network app.
func pairAndSpareHost(t *testing.T) cluster {
	c := hosts(t, 3)
	c.must("n1", "cluster", "init")
	token := strings.TrimSpace(c.must("n1", "cluster", "join-token", "-q", "worker"))
	c.must("n2", "cluster", "join", "--token", token, "192.0.2.1")
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	return c
}

// TestE2ERestoreHarmsNothingThatRuns restores a backup at a new address. The worker has a task from the backup, and a
// sandbox and a task that are younger. The former manager returns in the end.
func TestE2ERestoreHarmsNothingThatRuns(t *testing.T) {
	long(t)
	t.Parallel()
	c, file := pairAndSpareHost(t), filepath.Join(t.TempDir(), "backup")
	const create = "swarmnet service create --network app --endpoint-mode dnsrr --constraint node.hostname=="
	const addresses = "swarmnet exec box -- ip -4 -o addr show eth0 | grep -o '10[0-9.]*/' | tr -d /"
	c.bash("n1", create+"n2 --name updated --restart-delay 10ms -- sleep 1002")
	c.bash("n1", create+"n2 --name old -- sleep 1000; swarmnet cluster backup "+file)
	task := c.must("n1", "service", "ps", "-q", "old")
	c.bash("n2", "swarmnet run -d --name box --network app -- sleep 1000")
	c.bash("n1", create+"n2 --name young -- sleep 1001; swarmnet service update updated -- sleep 1003")
	c.awaitOutput("n2", "swarmnet exec box -- getent hosts young", "young")
	box, young := c.bash("n2", addresses), strings.Fields(c.bash("n2", "swarmnet exec box -- getent hosts young"))[0]
	if err := c.Kill("n1"); err != nil {
		t.Fatal(err)
	}

	out := c.bash("n3", "swarmnet cluster restore "+file, "do not know this address: n1, n2", "awaited until",
		"join-token --rotate", "Removed nodes are members again")
	c.bash("n3", create+"n3 -d --name new --replicas 3 -- sleep 1000")
	c.awaitOutput("n3", "swarmnet service ps --no-trunc new", "for the addresses in use on n1, n2")
	c.refused("n3", 125, []string{"in use on n1, n2"}, "run", "-d", "--network", "app", "--", "sleep", "1000")
	c.bash("n3", "swarmnet node inspect n2", "awaited after the recovery")

	c.bash("n2", regexp.MustCompile(`echo .* \| swarmnet cluster join .*`).FindString(out))
	c.awaitOutput("n3", "swarmnet service ls --format '{{.Name}} {{.Replicas}}'", "new 3/3")
	c.awaitOutput("n3", "swarmnet run --rm --network app -- getent hosts box", "^"+regexp.QuoteMeta(box)+" ")
	given := c.bash("n3", "swarmnet run --rm --network app -- getent ahostsv4 new")
	if strings.Contains(given, box+" ") || strings.Contains(given, young+" ") || c.bash("n2", addresses) != box {
		t.Errorf("the sandbox had %s and the younger task %s, and the new tasks have\n%s", box, young, given)
	}
	if now := c.must("n3", "service", "ps", "-q", "old"); now != task {
		t.Errorf("the tasks were %s and are %s", task, now)
	}
	c.awaitOutput("n2", "pgrep -afx 'sleep 100[123]' | cut -d' ' -f3", "^1002$")

	c.must("n3", "node", "rm", "n1")
	if err := c.Start(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	c.awaitOutput("n1", "cat "+c.Log("n1"), "this node is a worker now")
	c.bash("n1", "! swarmnet node ls")
}

func TestE2ETrialOfABackupDisturbsNobody(t *testing.T) {
	t.Parallel()
	c, file := pairAndSpareHost(t), filepath.Join(t.TempDir(), "backup")
	c.bash("n1", "swarmnet service create --name web --network app -p 8080:80 -- swarmnet whoami")
	c.must("n1", "cluster", "backup", file)
	const state = "swarmnet node ls --format '{{.ID}} {{.Status}}'; swarmnet service ps -q web"
	before := c.bash("n1", state)
	c.refused("n2", 1, []string{"in no cluster"}, "cluster", "restore", "--trial", file)
	c.refused("n3", 1, []string{"--trial"}, "cluster", "restore", file)
	c.bash("n3", "swarmnet cluster restore --trial "+file+"; (swarmnet doctor || true) | grep -E '^forwarding +ok'",
		"Trial cluster made")
	c.awaitOutput("n3", "swarmnet node ls --format '{{.Hostname}} {{.Availability}}'", "(?i)^n3 pause$")
	c.awaitOutput("n3", "swarmnet service ls --format '{{.Name}} {{.Replicas}}'", "^web 0/1$")
	c.must("n3", "node", "update", "--availability", "active", "n3")
	c.answers(web("n3"))
	c.must("n3", "cluster", "leave", "--force")
	if now := c.bash("n1", state); now != before {
		t.Errorf("the cluster had\n%s\nand has\n%s", before, now)
	}
	for _, n := range []string{"n1", "n2"} {
		c.bash(n, "absent -F 192.0.2.3 "+c.Log(n))
	}
}

// The nodes know no other address of the restored cluster than that of its former manager, so they must not forget it.
func TestE2ERestoreOnALiveManager(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, Workers: 1}), t}
	c.must("n1", "cluster", "restore", "--force", c.backUp())
	for _, n := range []string{"n2", "n3", "n4"} {
		c.awaitNode(n, "ready")
	}
}
