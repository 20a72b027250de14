package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/userns"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// rolling is a cluster whose nodes change their version one by one.
type rolling struct {
	cluster
	made int // networks so far
}

// rolled are the three managers and the worker of a rolling cluster.
var rolled = []string{"n1", "n2", "n3", "n4"}

// upRolling forms a cluster of an older program, with the network app.
func upRolling(t *testing.T, old string, daemonArgs ...string) *rolling {
	t.Helper()
	cfg := lab.Config{Binary: binary, Managers: 3, Workers: 1, NoCluster: true}
	r := &rolling{cluster: cluster{labtest.Up(t, cfg), t}}
	for _, n := range rolled {
		if err := r.StartVersion(t.Context(), n, old, daemonArgs...); err != nil {
			t.Fatal(err)
		}
	}
	r.must("n1", "cluster", "init")
	r.must("n2", r.join("manager")...)
	r.must("n3", r.join("manager")...)
	r.must("n4", r.join("worker")...)
	r.waitWorking("n4")
	r.sh("n1", old+" network create -d overlay app")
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
	release := releasedProgram(t, "SWARMNET_RELEASE")
	r := upRolling(t, release)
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
	guarded := "--network inner --constraint node.hostname==n4 --allow-from friend --allow-to none " + limits
	outside := at6(lab.Addr(lab.Outside), 9090)
	c.start(lab.Outside, "whoami", "--port", "9090")
	servers := map[string]policyClient{"first": c.service("first", guarded)[0]}
	c.service("admin", "--constraint node.hostname==n2 -p "+onLoopback+" -p "+onLoopback+",protocol=udp")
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
				}
			}
		})
		r.waitLevel(level)
		if now := snapshot(); now != before {
			t.Errorf("with %s, specs and tasks are\n%s\nand were\n%s", what, now, before)
		}
		c.allowed(policyClient{node: "n1"}, "127.0.0.1:8081")
		c.denied(outsideClient, portOf("n1", 8081))
		for name, task := range servers {
			c.allowed(friend, name+":80")
			c.denied(stranger, name+":80")
			c.allowed(friend, outside)
			c.denied(task, outside)
			if got := r.must(task.node, "exec", task.task, "--", "sh", "-c", "ulimit -n"); got != "333" {
				t.Errorf("with %s, %s may open %q files", what, name, got)
			}
		}
	}
	rollAll("this version", binary, version.MinLevel, "--max-feature-level", fmt.Sprint(version.MinLevel))
	servers["second"] = c.service("second", guarded)[0]
	rollAll("the release again", release, version.MinLevel)
	rollAll("this version for good", binary, version.FeatureLevel)
	const sidecar = "service create --name side --network service:web -- sleep 1d"
	f.during("tasks of the release get sidecars", func() { r.must("n1", strings.Fields(sidecar)...) })
}

// The first upgraded manager ends the hold, because this version works at no level below version.MinLevel.
func TestE2EUpgradeFromAClusterHeldAtAnEarlierLevel(t *testing.T) {
	long(t)
	release := releasedProgram(t, "SWARMNET_RELEASE")
	const held = version.MinLevel - 1
	r := upRolling(t, release, "--max-feature-level", fmt.Sprint(held))
	r.waitLevel(held)
	r.refused("n1", 1, []string{fmt.Sprint("the cluster has feature level ", held), "upgrade its managers"},
		"network", "create", "-d", "overlay", "early")
	r.sh("n1", release+" service create --name web --network app --replicas 4 -p 8080:80 -- swarmnet whoami")
	before, f := ids(r.runningTasks("n1", "web")), r.floodAll(8080, rolled...)

	f.during("a follower gets this version", func() { r.roll("n2", binary) })
	r.waitLevel(version.MinLevel)
	f.during("the other nodes get this version", func() {
		for _, n := range []string{"n4", "n1", "n3"} {
			r.roll(n, binary)
		}
	})
	r.waitLevel(version.FeatureLevel)
	if now := ids(r.runningTasks("n1", "web")); !slices.Equal(now, before) {
		t.Errorf("the tasks are %v, and were %v", now, before)
	}
}

// One of two managers is upgraded past a release, and then the other. A worker stays behind.
func TestE2EOlderDaemonsAreRefused(t *testing.T) {
	slow(t)
	old := releasedProgram(t, "SWARMNET_LEVEL4")
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 2, Workers: 2, NoCluster: true}), t}
	for _, n := range rolled {
		c.succeeds(c.StartVersion(t.Context(), n, old))
	}
	tooOld := func(node string) string { return "the swarmnet of node " + node + " has feature level 4, and version" }
	join := func(role string) string {
		token := c.must("n1", "cluster", "join-token", "-q", role)
		return fmt.Sprintf("%s cluster join --token %s %s", old, strings.TrimSpace(token), lab.Addr("n1"))
	}
	upgrade := func(node string) {
		c.stopDaemon(node)
		c.succeeds(c.StartVersion(t.Context(), node, binary))
	}
	c.refused("n1", 1, []string{tooOld("n1")}, "cluster", "init")
	c.sh("n1", old+" cluster init")
	c.sh("n2", join("manager"))
	c.sh("n3", join("worker"))
	c.succeeds(c.WaitFormed(t.Context(), 3, 2, labtest.Patience(time.Minute)))

	upgrade("n1")
	c.awaitOutput("n1", "swarmnet cluster info", tooOld("n2"))
	c.awaitOutput("n1", "swarmnet network create -d overlay app 2>&1", "no quorum, because "+tooOld("n2"))

	upgrade("n2")
	c.awaitOutput("n1", "swarmnet cluster info --format {{.FeatureLevel}}", fmt.Sprintf("^%d$", version.FeatureLevel))
	c.awaitNode("n3", "down")
	c.awaitOutput("n1", "swarmnet node ls 2>&1", "Warning: "+tooOld("n3"))
	c.awaitOutput("n1", "swarmnet doctor", tooOld("n3"))
	c.awaitOutput("n3", "swarmnet cluster info", tooOld("n3"))
	c.awaitOutput("n4", join("worker")+" 2>&1", tooOld("n4"))

	upgrade("n3")
	c.awaitNode("n3", "ready")
}
