package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/linux/userns"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/lab"
	"github.com/swarmnet/swarmnet/lab/labtest"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// rolling is a cluster whose nodes change their version one by one.
type rolling struct {
	cluster
	made int // networks so far
}

// rolled are the three managers and the worker of a rolling cluster.
var rolled = []string{"n1", "n2", "n3", "n4"}

// upRolling forms a cluster of an older program, with the network app. Further workers stay outside.
func upRolling(t *testing.T, old string, workers int) *rolling {
	t.Helper()
	cfg := lab.Config{Binary: binary, Managers: 3, Workers: workers, NoCluster: true}
	r := &rolling{cluster: cluster{labtest.Up(t, cfg), t}}
	for _, n := range rolled {
		if err := r.StartVersion(t.Context(), n, old); err != nil {
			t.Fatal(err)
		}
	}
	r.must("n1", "cluster", "init")
	r.must("n2", r.join("manager")...)
	r.must("n3", r.join("manager")...)
	r.must("n4", r.join("worker")...)
	r.waitWorking("n4")
	r.must("n1", "network", "create", "-d", "overlay", "app")
	return r
}

// join returns the arguments with which a node joins in a role.
func (r *rolling) join(role string) []string {
	token := strings.TrimSpace(r.must("n1", "cluster", "join-token", "-q", role))
	return []string{"cluster", "join", "--token", token, lab.Addr("n1").String()}
}

// waitWorking waits until a node takes part again, and all managers have a vote.
func (r *rolling) waitWorking(node string) {
	r.t.Helper()
	labtest.Eventually(r.t, node+" to take part", func() error {
		out, err := r.Swarmnet(r.t.Context(), node, "cluster", "info", "--format", "{{.State}} {{.Role}} {{.Quorum}}")
		out = strings.TrimSpace(out)
		if err == nil && out != "active manager true" && out != "active worker false" {
			err = fmt.Errorf("cluster info: %s", out)
		}
		return err
	})
	if err := r.WaitFormed(r.t.Context(), 4, 3, labtest.Patience(3*time.Minute)); err != nil {
		r.t.Fatal(err)
	}
}

// roll restarts a node's daemon with a program, and has each manager make a network before the next node's turn.
func (r *rolling) roll(node, binary string, args ...string) {
	r.t.Helper()
	if err := r.Stop(node, false); err != nil {
		r.t.Fatal(err)
	}
	if err := r.StartVersion(r.t.Context(), node, binary, args...); err != nil {
		r.t.Fatal(err)
	}
	r.waitWorking(node)
	for _, manager := range three {
		r.made++
		r.must(manager, "network", "create", "-d", "overlay", fmt.Sprintf("made%d", r.made))
	}
	r.complete()
}

// complete checks that every manager has everything that was made.
func (r *rolling) complete() {
	r.t.Helper()
	for _, manager := range three {
		names := strings.Fields(r.must(manager, "network", "ls", "--format", "{{.Name}}"))
		for i := range r.made {
			if name := fmt.Sprintf("made%d", i+1); !slices.Contains(names, name) {
				r.t.Errorf("%s has lost the network %s: %v", manager, name, names)
			}
		}
	}
}

func (r *rolling) level(node string) string {
	r.t.Helper()
	return strings.TrimSpace(r.must(node, "cluster", "info", "--format", "{{.FeatureLevel}}"))
}

// waitLevel waits until all nodes report a feature level.
func (r *rolling) waitLevel(want int) {
	r.t.Helper()
	for _, n := range rolled {
		labtest.Eventually(r.t, fmt.Sprint(n, " to have feature level ", want), func() error {
			if level := r.level(n); level != fmt.Sprint(want) {
				return fmt.Errorf("level %s", level)
			}
			return nil
		})
	}
}

// TestE2EUpgradeFromRelease rolls a cluster of the last release to this version and back, under requests through all
// nodes. It uses features of the release's level, and each version takes over tasks that the other has started. At last
// the cluster gets this version for good.
func TestE2EUpgradeFromRelease(t *testing.T) {
	long(t)
	const releaseLevel = 9
	upgradeFrom(t, releasedProgram(t, "SWARMNET_RELEASE"), releaseLevel)
}

func TestE2EUpgradeFromLevel8(t *testing.T) {
	slow(t)
	upgradeFrom(t, releasedProgram(t, "SWARMNET_LEVEL8"), 8)
}

func TestE2EUpgradeFromSecondReleaseOfLevel7(t *testing.T) {
	slow(t)
	upgradeFrom(t, releasedProgram(t, "SWARMNET_LEVEL7B"), 7)
}

func TestE2EUpgradeFromFirstReleaseOfLevel7(t *testing.T) {
	slow(t)
	upgradeFrom(t, releasedProgram(t, "SWARMNET_LEVEL7"), 7)
}

func TestE2EUpgradeFromLevel6(t *testing.T) {
	slow(t)
	upgradeFrom(t, releasedProgram(t, "SWARMNET_LEVEL6"), 6)
}

func TestE2EUpgradeFromLevel5(t *testing.T) {
	slow(t)
	upgradeFrom(t, releasedProgram(t, "SWARMNET_LEVEL5"), 5)
}

func TestE2EUpgradeFromLevel4(t *testing.T) {
	slow(t)
	upgradeFrom(t, releasedProgram(t, "SWARMNET_LEVEL4"), 4)
}

func TestE2EUpgradeFromLevel3(t *testing.T) {
	slow(t)
	upgradeFrom(t, releasedProgram(t, "SWARMNET_LEVEL3"), 3)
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

func upgradeFrom(t *testing.T, release string, releaseLevel int) {
	r := upRolling(t, release, 1)
	c := policyLab{r.cluster}
	secret, limits := "", "--cap-drop CAP_NET_RAW --ulimit nofile=333"
	if wireguard.Implementation() != "" {
		secret = "--encrypted"
	}
	if userns.Of() == userns.Full { // a lab in a user namespace has no cgroups
		limits += " --limit-pids 500"
	}
	c.do("network create -d overlay " + secret + " inner")
	r.createWhoami("web", 8080, 2)
	friend := c.service("friend", "--network inner --constraint node.hostname==n1")[0]
	stranger := c.service("stranger", "--network inner --constraint node.hostname==n2")[0]
	guarded := "--network inner --constraint node.hostname==n4 --allow-from friend " + limits
	hasEgress := releaseLevel >= swarmnet.EgressLevel
	outside := at6(lab.Addr(lab.Outside), 9090)
	if hasEgress {
		guarded += " --allow-to none"
		c.start(lab.Outside, "whoami", "--port", "9090")
	}
	servers := map[string]policyClient{"first": c.service("first", guarded)[0]}
	hasPrivatePorts := releaseLevel >= swarmnet.PrivatePortLevel
	if hasPrivatePorts {
		c.service("admin", "--constraint node.hostname==n2 -p "+onLoopback+" -p "+onLoopback+",protocol=udp")
	}
	if releaseLevel < swarmnet.BudgetLevel {
		c.do("service create -d --name patient --restart-max-attempts 99999 -- sleep 1d")
	}
	snapshot := func() string {
		const spec = "{{json .Spec.Task.Resources}} {{.Spec.Task.Ulimits}} {{.Spec.AllowFrom}} {{.SpecVersion}}"
		return r.must("n1", "service", "inspect", "--format", spec, "first") +
			c.do("network inspect --format {{.Encrypted}} inner") +
			fmt.Sprint(ids(r.runningTasks("n1", "web")), ids(r.runningTasks("n1", "first")))
	}
	before, f := snapshot(), r.floodAll(8080, rolled...)

	rollAll := func(what, program string, level int, args ...string) {
		t.Helper()
		f.during("all nodes get "+what, func() {
			for _, n := range rolled {
				r.roll(n, program, args...)
				if program == binary && n == "n1" { // among nodes of the release
					r.healthy(n)
					if releaseLevel < swarmnet.CountingLevel {
						r.useUpAttempts()
						c.do("service rm flaky")
					}
				}
			}
		})
		r.waitLevel(level)
		if now := snapshot(); now != before {
			t.Errorf("with %s, specs and tasks are\n%s\nand were\n%s", what, now, before)
		}
		if hasPrivatePorts {
			c.allowed(policyClient{node: "n1"}, "127.0.0.1:8081")
			c.denied(outsideClient, portOf("n1", 8081))
		}
		for name, task := range servers {
			c.allowed(friend, name+":80")
			c.denied(stranger, name+":80")
			if hasEgress {
				c.allowed(friend, outside)
				c.denied(task, outside)
			}
			if got := r.must(task.node, "exec", task.task, "--", "sh", "-c", "ulimit -n"); got != "333" {
				t.Errorf("with %s, %s may open %q files", what, name, got)
			}
		}
	}
	rollAll("this version", binary, releaseLevel, "--max-feature-level", fmt.Sprint(releaseLevel))
	servers["second"] = c.service("second", guarded)[0]
	const sidecar = "service create --name side --network service:web -- sleep 1d"
	if releaseLevel < swarmnet.LANLevel { // sidecars have the same level
		r.refused("n1", 1, []string{"feature level 6"}, strings.Fields(createLAN(""))[1:]...)
		r.refused("n1", 1, []string{"feature level"}, strings.Fields(sidecar)...)
	}
	rollAll("the release again", release, releaseLevel)
	rollAll("this version for good", binary, version.FeatureLevel)
	f.during("tasks of the release get sidecars", func() { r.must("n1", strings.Fields(sidecar)...) })
	r.printsSoon("true", "node", "inspect", "--format", "{{gt .Description.DaemonMemory 0}}", "n1")
	r.sh("n1", createLAN("")) // n1 has described its links before the managers could store them
	c.service("dns", "--network lan,ip=192.0.2.53 --constraint node.hostname==n1")
	r.answers("http://192.0.2.53")
}

// useUpAttempts lets the service flaky fail in two versions, so that the managers delete tasks that were attempts.
// Below swarmnet.CountingLevel, each manager must keep a task for each attempt, and count none.
func (r *rolling) useUpAttempts() {
	r.t.Helper()
	const create = "service create -d --name flaky --restart-max-attempts 7 --restart-delay 1ms -- false"
	for i, line := range []string{create, "service update -d --force flaky"} {
		r.must("n1", strings.Fields(line)...)
		labtest.Eventually(r.t, "the attempts to be used up", func() error {
			out, err := r.Swarmnet(r.t.Context(), "n1", "service", "ps", "--format", "{{.CurrentState}}", "flaky")
			if strings.Count(out, "Failed") != 8+i {
				return fmt.Errorf("the tasks are %s, %v", out, err)
			}
			return nil
		})
	}
}

// TestE2EUpgrade rolls a cluster of an older version to this one, back, and to this one again, under requests through
// all nodes. One manager holds the feature level meanwhile. Then the cluster rises, and a manager of the older version
// does no harm.
func TestE2EUpgrade(t *testing.T) {
	slow(t)
	old := os.Getenv("SWARMNET_OLD")
	if old == "" {
		t.Skip("make e2e SUITE=slow builds the older version from the history, which a shallow clone lacks")
	}
	r, nodes := upRolling(t, old, 2), rolled
	r.createWhoami("web", 8080, 6)
	f := r.floodAll(8080, nodes...)
	tasks := fmt.Sprint(ids(r.runningTasks("n1", "web")))

	hold := []string{"--max-feature-level", "1"}
	for _, n := range nodes {
		f.during(n+" gets the new version", func() { r.roll(n, binary, hold...) })
	}
	for _, n := range nodes {
		if level := r.level(n); level != "1" {
			t.Errorf("%s: the cluster has feature level %s, although it is held", n, level)
		}
	}
	for _, n := range nodes {
		f.during(n+" gets the old version again", func() { r.roll(n, old) })
	}
	for _, n := range nodes {
		f.during(n+" gets the new version for good", func() { r.roll(n, binary) })
	}
	r.waitLevel(version.FeatureLevel)
	if now := fmt.Sprint(ids(r.runningTasks("n1", "web"))); now != tasks {
		t.Errorf("tasks were replaced: %s became %s", tasks, now)
	}

	// Too late to go back: the older version says so, and the others go on.
	f.during("n3 goes back too late", func() {
		if err := r.Stop("n3", false); err != nil {
			t.Fatal(err)
		}
		err := r.StartVersion(t.Context(), "n3", old)
		labtest.Eventually(t, "n3 to say what is wrong", func() error {
			log, lerr := os.ReadFile(r.Log("n3"))
			if lerr != nil {
				return lerr
			}
			if !strings.Contains(string(log), "a newer version") && !strings.Contains(string(log), "reads format 1") {
				return fmt.Errorf("start: %v; log: %.2000s", err, log[max(0, len(log)-2000):])
			}
			return nil
		})
		r.must("n1", "network", "create", "-d", "overlay", "without-n3")
		// The daemon may end by itself at any moment.
		if err := r.Stop("n3", false); err != nil && !strings.Contains(err.Error(), "does not run") {
			t.Fatal(err)
		}
		if err := r.StartVersion(t.Context(), "n3", binary); err != nil {
			t.Fatal(err)
		}
		r.waitWorking("n3")
		r.complete()
	})
	f.during("the old version's root is replaced", func() { r.must("n1", "cluster", "ca", "--rotate") })
	if err := r.StartVersion(t.Context(), "n5", old); err != nil {
		t.Fatal(err)
	}
	r.refused("n5", 1, []string{"the cluster has feature level", "install version"}, r.join("manager")...)
	r.must("n5", r.join("worker")...)
	r.refused("n1", 1, []string{"node n5", "can change its root"}, "cluster", "ca", "--rotate")
	r.refused("n1", 1, []string{"n5 cannot be a manager", "upgrade it first"}, "node", "promote", "n5")

	// Neither the old daemon nor its agent gets a setting that it would ignore.
	r.refused("n5", 125, []string{"daemon is older"}, runArgs("--cap-drop ALL", "true")...)
	r.must("n1", strings.Fields("service create -d --name new --mode global --cap-drop ALL -- sleep 1000")...)
	r.printsSoon("node n5: its swarmnet is too old", "service", "ps", "--no-trunc", "new")
}
