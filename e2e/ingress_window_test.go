package e2e

import (
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// A segment far ahead of the window, of the server or of the client, ends no translated connection.
func TestE2ESegmentAheadOfTheWindow(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, systemPython)
	script, err := filepath.Abs("testdata/ahead.py")
	if err != nil {
		t.Fatal(err)
	}
	c := hosts(t, 1)
	c.must("n1", "cluster", "init")
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	c.must("n1", "service", "create", "--name", "echo", "--network", "app", "--publish", "8080:80", "--", systemPython, script)
	c.box("client", "--network", "app")
	node := lab.Addr("n1").String()
	for name, run := range map[string][]string{
		"virtual address":           {"n1", "swarmnet", "exec", "client", "--", systemPython, script, "echo", "80"},
		"port of the client's node": {"n1", "swarmnet", "exec", "client", "--", systemPython, script, node, "8080"},
		"port from outside":         {lab.Outside, systemPython, script, node, "8080"},
	} {
		if r, err := c.Run(t.Context(), run[0], run[1:]...); err != nil || r.Code != 0 {
			t.Errorf("%s: %s %v", name, r.Stderr, err)
		}
	}
}
