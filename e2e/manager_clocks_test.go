package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestE2EMembersWithClocksApart takes the steps of TestE2EMembers on hosts whose clocks differ by up to an hour.
// Certificates have their default life. In further steps, all hosts have no power until about their end, or for years.
func TestE2EMembersWithClocksApart(t *testing.T) {
	slowAlone(t, "it compiles a program first")
	clocks := buildWithClocks(t)
	t.Parallel()
	walkMembers(t, clocks)
}

// clocks gives each node of a lab its own wall clock. Time namespaces do not shift that clock, and Go does not read it
// through a library. So the nodes run a swarmnet whose package time adds an offset.
type clocks struct {
	binary, dir string
	passed      time.Duration // without power
}

func buildWithClocks(t *testing.T) *clocks {
	must := func(out []byte, err error) []byte {
		t.Helper()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return out
	}
	env := strings.Split(string(must(exec.Command("go", "env", "GOROOT", "GOMODCACHE").Output())), "\n")
	if strings.HasPrefix(env[0], env[1]) {
		t.Skip("the files of a Go toolchain in the module cache cannot be replaced")
	}
	dir, source := t.TempDir(), filepath.Join(env[0], "src/time")
	text := must(os.ReadFile(source + "/time.go"))
	shifted := bytes.Replace(text, []byte("mono := runtimeNow()"), []byte("mono := shiftedNow()"), 1)
	must(nil, os.WriteFile(dir+"/time.go", shifted, 0o600))
	must(nil, os.WriteFile(dir+"/overlay", must(json.Marshal(map[string]map[string]string{"Replace": {
		source + "/time.go": dir + "/time.go", source + "/clock.go": "testdata/clock.go.txt",
	}})), 0o600))
	c := &clocks{binary: dir + "/swarmnet", dir: dir}
	must(exec.Command("go", "build", "-overlay", dir+"/overlay", "-ldflags", "-s -w -X time.clockDir="+dir,
		"-o", c.binary, "../cmd/swarmnet").CombinedOutput())
	return c
}

// set steps the clock of a node within 100 ms, so that it is wrong by whole seconds.
func (c *clocks) set(node string, wrong time.Duration) error {
	return os.WriteFile(filepath.Join(c.dir, node), fmt.Appendln(nil, c.passed+wrong), 0o644)
}

// setClock gives a node a clock that is half an hour ahead or behind.
func (m *members) setClock(node string) {
	m.t.Helper()
	wrong := time.Duration(m.rand.IntN(2))*time.Hour - time.Hour/2
	m.say("the clock of %s is off by %v", node, wrong)
	m.do(m.clocks.set(node, wrong))
}

// blackout takes the power of all nodes for a time, just after a rotation of the root has begun.
func (m *members) blackout(d time.Duration) {
	m.t.Helper()
	m.awaitOutput(m.awake(true, false)[0], "swarmnet cluster ca --rotate --detach", "BEGIN CERTIFICATE")
	m.say("%v pass", d)
	m.clocks.passed += d
	m.powerOff(m.awake(true, true))
	m.create()
	out := m.control("", "service", "inspect", m.acked[len(m.acked)-1], "--format", "{{json .Meta.CreatedAt}}")
	var created time.Time
	m.do(json.Unmarshal([]byte(out), &created))
	if time.Until(created) < m.clocks.passed-time.Hour {
		m.t.Fatalf("the clocks did not move: a new service is of %v", created)
	}
}
