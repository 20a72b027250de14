package hosts

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

//go:embed testdata/state.sh
var stateScript string

// state returns a line for each object on a machine.
func (s site) state(node string) string {
	s.t.Helper()
	if machines == "lab" { // its nodes share all other files with this machine
		return s.must(node, "set -- /run\n"+stateScript)
	}
	if machines == "hosts" { // our unit starts it, and a purge leaves it running for its other users
		s.must(node, "systemctl start containerd")
	}
	return s.must(node, "set -- / /run /sys/fs/cgroup\n"+stateScript)
}

// changes returns the objects that a machine has got or lost since an earlier state, a line for each.
func (s site) changes(node, before string) string {
	s.t.Helper()
	count := map[string]int{}
	for line := range strings.SplitSeq(before, "\n") {
		count[line]--
	}
	for line := range strings.SplitSeq(s.state(node), "\n") {
		count[line]++
	}
	var lines []string
	for line, n := range count {
		if n != 0 && (quiet || strings.Contains(line, "swarmnet") || strings.Contains(line, "ip_forward")) {
			lines = append(lines, fmt.Sprintf("%+d %s\n", n, line))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// quiet is set if only the test changes the machines. Elsewhere, Kubernetes or the services of a box do so too.
var quiet = machines == "lab" || machines == "hosts"

// changed checks the comparison itself: it must see each kind of object that a working node has.
func (s site) changed(node, before string) {
	s.t.Helper()
	changes := s.changes(node, before)
	for _, kind := range strings.Fields("namespace link address route nftables mount process setting file") {
		if quiet && !strings.Contains(changes, " "+kind+" ") {
			s.t.Errorf("no new %s is seen on %s", kind, node)
		}
	}
}

// unchanged waits until a machine has its former state.
func (s site) unchanged(node, before string) {
	s.t.Helper()
	labtest.Within(s.t, time.Minute, node+" to be as it was", func() error {
		if changes := s.changes(node, before); changes != "" {
			return fmt.Errorf("\n%s", changes)
		}
		return nil
	})
}
