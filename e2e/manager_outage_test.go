package e2e

import (
	"path/filepath"
)

// This file has what the tests of programs with data share: their images, their volumes, and the outages of nodes.

// witness begins the script of a task with a volume. It notes each start in the volume. The task holds a lock on the
// volume until its last process has ended, so a second writer notices it.
const witness = `exec 9>>/data/lock
flock -n 9 || echo "second writer" >>/data/journal
echo start >>/data/journal
`

var outages = []outage{linkCut, stall, daemonKilled, daemonStopped, powerCut}

// drainFor drains a node, calls meanwhile when it is empty, and makes it active again.
func (c cluster) drainFor(node string, meanwhile func()) {
	c.t.Helper()
	c.must("n1", "node", "update", "--availability", "drain", "--wait", node)
	meanwhile()
	c.must("n1", "node", "update", "--availability", "active", node)
}

// backUp returns the path of a new backup of the cluster.
func (c cluster) backUp() string {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "backup")
	c.must("n1", "cluster", "backup", file)
	return file
}
