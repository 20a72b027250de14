package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// damage runs a process that damages a node, and returns its output. See meddlers and meddleArg.
func (c cluster) damage(node, kind string, where any) string {
	c.t.Helper()
	exe, err := os.Executable()
	if err != nil {
		c.t.Fatal(err)
	}
	r, err := c.Run(c.t.Context(), node, exe, meddleArg, kind, fmt.Sprint(where))
	if err != nil || r.Code != 0 {
		c.t.Fatalf("%s on %s: %v %+v", kind, node, err, r)
	}
	return r.Stdout
}

// stopAndReset stops the daemon of a node and runs `daemon reset` there.
func (c cluster) stopAndReset(node string) {
	c.t.Helper()
	if err := c.Stop(node, false); err != nil {
		c.t.Fatal(err)
	}
	c.must(node, "daemon", "reset", "--force", "--data-dir", filepath.Join(c.Dir(), node, "data"))
}

func managerWithWorkers(t *testing.T, workers int) cluster {
	t.Helper()
	return cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: workers}), t}
}

// logged starts a command line on n1. It returns a script that prints the output so far, and at last the exit status.
func (c cluster) logged(line string) string {
	file := c.t.TempDir() + "/out"
	c.bash("n1", fmt.Sprintf(`setsid -f sh -c "$(cat <<'END'
%s; echo "status $?"
END
)" >%s 2>&1`, line, file))
	return "cat " + file
}

// hosts returns a lab of count nodes, each with a daemon, in no cluster.
func hosts(t *testing.T, count int, daemonArgs ...string) cluster {
	t.Helper()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: count, NoCluster: true}), t}
	for i := range count {
		if err := c.Start(t.Context(), fmt.Sprintf("n%d", i+1), daemonArgs...); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// verdict is a finding of doctor or a step of trace.
type verdict struct{ Check, Step, Verdict, Found, Cure, Why, Kind, Object string }

// look runs doctor or trace on a node and returns its output and exit status.
func (c cluster) look(node string, args ...string) (out []verdict, status int) {
	c.t.Helper()
	r, err := c.Run(c.t.Context(), node, append(append([]string{"swarmnet"}, args...), "--format", "json")...)
	if err != nil {
		c.t.Fatal(err)
	}
	return lines[verdict](c.t, r.Stdout), r.Code
}

// sysctl sets a value on a node. It does not need the program sysctl, which some machines lack.
func (c cluster) sysctl(node, path, value string) {
	c.t.Helper()
	c.sh(node, "echo "+value+" > /proc/sys/"+path)
}

var threeNodes = []string{"n1", "n2", "n3"}

// logsSince returns a function that returns what each node has logged from now on.
func (c cluster) logsSince(nodes []string) func(node string) string {
	read := func(node string) string {
		text, err := os.ReadFile(c.Log(node))
		c.succeeds(err)
		return string(text)
	}
	before := map[string]int{}
	for _, n := range nodes {
		before[n] = len(read(n))
	}
	return func(node string) string { return read(node)[before[node]:] }
}

// withWorkers returns a cluster of the manager n1, and workers that have an image. n1 cannot run containers, so no
// service needs a constraint to avoid it.
func withWorkers(t *testing.T, workers int, archive string) cluster {
	t.Helper()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: workers}), t}
	c.withImage(archive, []string{"n2", "n3", "n4"}[:workers]...)
	return c
}

// outage is a fault of a node.
type outage string

const (
	linkCut       outage = "cut"
	stall         outage = "stall"
	daemonKilled  outage = "daemon killed"
	daemonStopped outage = "daemon stopped"
	daemonHung    outage = "daemon hung"
	powerCut      outage = "power cut"
)

// suffer begins an outage of a node, and returns the function that ends it. A node that had containerd gets it again.
func (c cluster) suffer(node string, o outage) (end func()) {
	c.t.Helper()
	start := func() error { return c.Start(c.t.Context(), node) }
	var err error
	var undo func() error
	switch o {
	case linkCut:
		err, undo = c.Cut(node), func() error { return c.Heal(node) }
	case stall:
		err, undo = c.Stall(node), func() error { return c.Resume(node) }
	case daemonKilled, daemonStopped:
		err, undo = c.Stop(node, o == daemonKilled), start
	case daemonHung:
		pid := c.pidOfDaemon(node)
		signal := func(name string) error {
			c.sh(node, fmt.Sprintf("kill -%s %d", name, pid))
			return nil
		}
		err, undo = signal("STOP"), func() error { return signal("CONT") }
	case powerCut:
		err, undo = c.Kill(node), start
		if _, none := os.Stat(filepath.Join(c.Dir(), node, "containerd.toml")); none == nil {
			undo = func() error { return errors.Join(start(), c.tryContainerd(node)) }
		}
	}
	c.succeeds(err)
	return func() {
		c.t.Helper()
		c.succeeds(undo())
	}
}

// awaitNode waits until n1 shows a node with one of the states.
func (c cluster) awaitNode(node string, states ...string) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint(node, " to be ", states), func() error {
		out, err := c.Swarmnet(c.t.Context(), "n1", "node", "inspect", node, "--format", "{{.Status.State}}")
		if state := strings.ToLower(strings.TrimSpace(out)); err == nil && !slices.Contains(states, state) {
			err = fmt.Errorf("it is %s", state)
		}
		return err
	})
}

// awaitRunning waits until a service has this number of tasks, all running, and no update in progress. It returns them.
func (c cluster) awaitRunning(service string, want int) (running []taskRow) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint(service, " to have ", want, " tasks"), func() error {
		update, err := c.Swarmnet(c.t.Context(), "n1", "service", "inspect", service, "--format", "{{.Update.State}}")
		if err != nil || strings.Contains(update, "updating") {
			return fmt.Errorf("its update: %s, %v", update, err)
		}
		out, err := c.Swarmnet(c.t.Context(), "n1", "service", "ps", service, "--no-trunc", "--format", "json")
		running = slices.DeleteFunc(lines[taskRow](c.t, out), func(r taskRow) bool {
			return r.DesiredState != "Running" && !strings.HasPrefix(r.CurrentState, "Running")
		})
		if len(running) != want || slices.ContainsFunc(running, func(r taskRow) bool { return !r.running() }) {
			return fmt.Errorf("%v\n%s", err, out)
		}
		return err
	})
	return running
}

func (c cluster) pidOfDaemon(node string) int {
	nodes, err := c.Nodes()
	c.succeeds(err)
	return nodes[slices.IndexFunc(nodes, func(n lab.NodeStatus) bool { return n.Name == node })].Daemon.PID
}

// releasedProgram returns the program that an environment variable names, or skips the test.
func releasedProgram(t *testing.T, variable string) string {
	t.Helper()
	program := os.Getenv(variable)
	if program == "" {
		t.Skip(variable + " names no program: make builds it from the history, which a shallow clone lacks")
	}
	return program
}

// interpreter returns the path of a program that succeeds with these arguments: the user's, or else the distribution's.
// If neither does, it skips the test.
func interpreter(t *testing.T, name string, probe ...string) string {
	t.Helper()
	testenv.NeedsPrograms(t, name)
	var why string
	for _, program := range []string{name, "/usr/bin/" + name} {
		cmd := exec.Command(program, probe...)
		out, err := cmd.CombinedOutput()
		if err == nil {
			return cmd.Path
		}
		why += fmt.Sprintf("%v: %v: %s\n", cmd, err, out)
	}
	t.Skip(why)
	return ""
}

func (c cluster) stopDaemon(node string) {
	c.t.Helper()
	if err := c.Stop(node, false); err != nil {
		c.t.Fatal(err)
	}
}

func (c cluster) startDaemon(node string, flags ...string) {
	c.t.Helper()
	if err := c.Start(c.t.Context(), node, flags...); err != nil {
		c.t.Fatal(err)
	}
}

// awaitLeaderOtherThan returns the leader that the manager via names.
func (c cluster) awaitLeaderOtherThan(old, via string) (leader string) {
	c.t.Helper()
	labtest.Eventually(c.t, "a leader other than "+old, func() error {
		out, err := c.Swarmnet(c.t.Context(), via, "node", "ls", "--format",
			`{{if eq .ManagerStatus "Leader"}}{{.Hostname}}{{end}}`)
		leader = strings.TrimSpace(out)
		if leader == "" || leader == old {
			return fmt.Errorf("it is %q (%v)", leader, err)
		}
		return nil
	})
	return leader
}
