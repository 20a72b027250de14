package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/model"
)

// diary is a file in which workloads note their start and their end. The nodes of a lab share it.
type diary struct {
	t    *testing.T
	path string
}

func newDiary(t *testing.T) diary { return diary{t, filepath.Join(t.TempDir(), "diary")} }

// command returns the arguments for a workload that runs onSignal at SIGUSR1. It notes an overlap if an earlier one
// still lives.
func (d diary) command(onSignal string) []string {
	return []string{"--stop-signal", "USR1", "--", "sh", "-c", fmt.Sprintf(`exec >>%s; flock -n 1 || echo overlap
		trap 'echo signal; %s' USR1; echo runs; while :; do sleep 0.05; done`, d.path, onSignal)}
}

func (d diary) await(words string) {
	d.t.Helper()
	labtest.Eventually(d.t, "the notes "+words, func() error {
		text, err := os.ReadFile(d.path)
		if got := strings.Join(strings.Fields(string(text)), " "); got != words {
			return fmt.Errorf("they are %q (%v)", got, err)
		}
		return nil
	})
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// createFenced creates a service with fencing whose task ignores its stop signal, and waits until it runs.
func (c cluster) createFenced(name string, flags ...string) diary {
	c.t.Helper()
	d, after := newDiary(c.t), labtest.Patience(model.MinFenceAfter)
	c.must("n1", slices.Concat([]string{
		"service", "create", "--name", name, "--on-node-loss", "fence", "--fence-after", after.String(),
		"--stop-grace-period", "1s", "--restart-delay", "0s",
	}, flags, d.command(":"))...)
	d.await("runs")
	return d
}

// A task is killed on its lost node before its successor starts. A task on a healthy node outlasts its first lease.
func TestE2EFencing(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(cluster, string) error{
		"cut":         cluster.Cut,
		"dead daemon": func(c cluster, node string) error { return c.Stop(node, true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := managerWithWorkers(t, 2)
			healthy := c.createFenced("healthy", "--constraint", "node.role==manager")
			db := c.createFenced("db", "--constraint", "node.role==worker")
			noError(t, lose(c, c.runningTasks("n1", "db")[0].Node))
			db.await("runs signal runs")
			healthy.await("runs")
		})
	}
}

// Without a quorum there is no lease, though the node's own manager answers. The end of the task is no failure.
func TestE2EFencingWithoutQuorum(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	db := c.createFenced("db", "--constraint", "node.hostname==n1")
	noError(t, errors.Join(c.Stop("n2", true), c.Stop("n3", true)))
	db.await("runs signal")
	noError(t, c.Start(t.Context(), "n2"))
	db.await("runs signal runs")
	c.awaitOutput("n1", "swarmnet service ps --no-trunc db", "Shutdown +Shutdown.*fenced: its node had lost")
}

// A daemon that is stopped in order keeps its tasks, while one that is killed later loses them.
func TestE2EStoppedDaemonIsAwaited(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	noError(t, c.Stop("n2", false))
	noError(t, c.Stop("n3", true))
	c.awaitOutput("n1", "swarmnet node ls", "n3 +Down")
	c.awaitOutput("n1", "swarmnet node ls", "n2 +Disconnected")
}

// Each workload gets its own signal and time to close, however much of the cluster is left.
func TestE2EHostShutdown(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(cluster) error{
		"with managers":    func(cluster) error { return nil },
		"without managers": func(c cluster) error { return c.Kill("n1") },
		"without a daemon": func(c cluster) error { return c.Stop("n2", true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := managerWithWorkers(t, 1)
			task, sandbox := newDiary(t), newDiary(t)
			const closes = "sleep 0.3; echo closed; exit"
			c.must("n1", append([]string{"service", "create", "--name", "db", "--constraint", "node.hostname==n2",
				"--restart-delay", "0s"}, task.command(closes)...)...)
			c.must("n2", append([]string{"run", "-d", "--restart", "unless-stopped"}, sandbox.command(closes)...)...)
			task.await("runs")
			sandbox.await("runs")
			noError(t, before(c))
			c.must("n2", "daemon", "shutdown")
			noError(t, c.Kill("n2"))
			task.await("runs signal closed")
			sandbox.await("runs signal closed")

			if name == "without managers" {
				noError(t, c.Start(t.Context(), "n1"))
			}
			noError(t, c.Start(t.Context(), "n2"))
			task.await("runs signal closed runs")
			sandbox.await("runs signal closed runs")
		})
	}
}

// Without managers, the other nodes learn by gossip that the tasks of a host drain.
func TestE2EHostShutdownWithoutManagersFailsNoRequest(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 2, "--constraint", "node.role==worker")
	noError(t, c.Stop("n1", true))
	c.floodAll(8080, "n3").during("a shutdown", func() { c.must("n2", "daemon", "shutdown") })
}

// In a spec, a grace period of zero stands for ten seconds.
func TestE2EGracePeriodOfZero(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 0)
	c.must("n1", "service", "create", "--name", "db", "--stop-grace-period", "0s", "--", "sleep", "1000")
	c.awaitOutput("n1", "swarmnet service inspect db", `"StopGracePeriod": (1|"1ns")\s*[,}]`)
}
