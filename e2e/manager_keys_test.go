package e2e

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func TestE2ELimitedJoinTokens(t *testing.T) {
	t.Parallel()
	c, dir := hosts(t, 3), t.TempDir()
	c.must("n1", "cluster", "init")
	c.bash("n1", "cd "+dir+`; token() { swarmnet cluster join-token "$@"; }
		token -q --uses 5 worker >removed; token rm $(token ls -q)
		token -q --uses 1 worker >once
		token -q --expires 1ms worker >over
		token -q --expires 1h manager | sed 's/$/\r/' >manager
		token --rotate manager`)
	c.bash("n2", "swarmnet cluster join --token-file - 192.0.2.1 <"+dir+"/once", "as a worker")
	c.bash("n1", "swarmnet events --since 1h --until 0s", "worker uses=0/1 -> worker uses=1/1")
	if err := errors.Join(c.Stop("n1", true), c.Start(t.Context(), "n1")); err != nil {
		t.Fatal(err)
	}
	const list = "swarmnet cluster join-token ls --format '{{.Role}} {{.Status}} {{.Uses}}'"
	c.awaitOutput("n1", list, "^worker Used up 1/1\nworker Expired 0\nmanager Valid 0$")
	reasons := map[string]string{"once": "used up", "over": "expired", "removed": "not valid", "none": "no such file"}
	for file, why := range reasons {
		c.refused("n3", 1, []string{why}, "cluster", "join", "--token-file", filepath.Join(dir, file), "192.0.2.1")
	}
	c.refused("n1", 1, []string{"does not exist"}, "cluster", "join-token", "rm", "nothing")
	c.bash("n3", "swarmnet cluster join --token-file "+dir+"/manager 192.0.2.1", "as a manager")
	c.awaitOutput("n3", list, "manager Valid 1$")
	c.must("n1", "cluster", "ca", "--rotate")
	c.awaitOutput("n1", list, "manager Of a former root 1$")
}

// TestE2EGossipKeys removes n5. n3 reaches no manager, and n4 is off.
func TestE2EGossipKeys(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "iptables")
	c := hosts(t, 5)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c.must("n1", "cluster", "init")
	for _, n := range []string{"n2", "n3", "n4", "n5"} {
		c.must(n, "cluster", "join", "--token", c.must("n1", "cluster", "join-token", "-q", "worker"), "192.0.2.1")
	}
	acceptedBy := func(node, peers string) {
		t.Helper()
		c.awaitOutput(node, "swarmnet probe gossip "+filepath.Join(c.Dir(), node, "data"), "^"+peers+"$")
	}
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	c.bash("n1", "swarmnet service create --name web --mode global --network app "+
		"--constraint node.hostname!=n3 --constraint node.hostname!=n4 --constraint node.hostname!=n5 -- sleep 1000")
	watchers := []string{"n1", "n3"}
	for _, n := range watchers {
		c.bash(n, "swarmnet run -d --name on-"+n+" --network app -- swarmnet probe names tasks.web")
		c.awaitOutput(n, "swarmnet logs --tail 1 on-"+n, `"answers":\["[^"]+","[^"]+"\]`)
	}
	acceptedBy("n5", "4")
	history := func() (all string) {
		for _, n := range watchers {
			all += c.must(n, "logs", "on-"+n) + "\n"
			all += c.bash(n, `grep 'gossip member lost.*192\.0\.2\.[123]:' `+c.Log(n)+" || true")
		}
		return all
	}
	c.sh("n3", "iptables -A OUTPUT -p tcp --dport 4747 -j DROP")
	check(c.Kill("n4"))
	check(c.Stop("n5", false))
	before := history()

	c.must("n1", "node", "rm", "--force", "n5")
	c.awaitOutput("n1", "cat "+c.Log("n1"), "current=2 accepted=1")
	acceptedBy("n5", "0")
	c.must("n1", "cluster", "update", "--rotate-encryption-keys")
	c.awaitOutput("n1", "cat "+c.Log("n1"), "current=3 accepted=1")
	acceptedBy("n1", "2")
	if after := history(); after != before {
		t.Errorf("names or members have changed from\n%s\nto\n%s", before, after)
	}
	check(c.Start(t.Context(), "n4"))
	acceptedBy("n4", "3")
}
