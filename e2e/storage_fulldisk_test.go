package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestE2EStartOnFullDisk starts the daemons of a manager and a worker on file systems without a free block.
func TestE2EStartOnFullDisk(t *testing.T) {
	long(t)
	t.Parallel()
	c := hosts(t, 2)
	nodes := []string{"n1", "n2"}
	data := func(node string) string { return filepath.Join(c.Dir(), node, "data") }
	fill := func(node string) string { return "! cat /dev/zero >>" + data(node) + "/filler" }
	restart := func(node, meanwhile string, daemonArgs ...string) {
		t.Helper()
		if err := c.Stop(node, false); err != nil {
			t.Fatal(err)
		}
		c.bash(node, meanwhile)
		if err := c.Start(t.Context(), node, daemonArgs...); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		restart(n, "mount -t tmpfs -o size=64m,mode=700 tmpfs "+data(n))
	}
	c.must("n1", "cluster", "init")
	c.must("n2", "cluster", "join", "--token", strings.TrimSpace(c.must("n1", "cluster", "join-token", "-q", "worker")),
		"192.0.2.1")
	c.bash("n1", "swarmnet service create --name web --mode global -p 8080:80 -- swarmnet whoami")
	tasks := c.must("n1", "service", "ps", "-q", "web")

	for _, n := range nodes {
		// The start of the daemon changes the sandbox, and another flag changes the node's record.
		c.bash(n, "swarmnet run -d --name box --restart always -p 8081:80 -- swarmnet whoami; swarmnet stop box")
		restart(n, fill(n), "--data-path-addr", "192.0.2."+n[1:])
		c.answers(port(n, 8081))
	}
	c.awaitOutput("n1", "swarmnet service ls", "web")
	for _, n := range nodes {
		c.answers(web(n))
		c.bash(n, "swarmnet doctor -q || true", "the daemon cannot store")
		c.bash(n, "rm "+data(n)+"/filler; swarmnet network create more")
	}
	c.mustSoon("n1", "service", "create", "--name", "later", "--mode", "global", "--", "sleep", "1000")
	if now := c.must("n1", "service", "ps", "-q", "web"); now != tasks {
		t.Errorf("the tasks were %s and are %s", tasks, now)
	}
}
