package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// These tests hold the promise in docs/operate/partial-failures.md.
// overlay_linkfaults_test.go has the faults.

// hardLinkFaults each need another part of the cure.
var hardLinkFaults = []linkFault{
	{from: aFollower, to: theLeader, both: true},
	{from: aFollower, to: otherFollower, both: true},
	{from: aFollower, to: theLeader, traffic: "API"},
	{from: theLeader, to: allOthers, traffic: "API"},
}

func TestE2EBrokenLinkHarmsNoBystander(t *testing.T) {
	slow(t)
	sufferEach(t, hardLinkFaults[:2], 3, "")
}

func TestE2EEveryBrokenLink(t *testing.T) {
	slow(t)
	sufferEach(t, allLinkFaults(), 3, "")
}

func TestE2EBrokenLinksAmongFiveManagers(t *testing.T) {
	slow(t)
	sufferEach(t, hardLinkFaults, 5, "")
}

func TestE2EBrokenLinksWithAgentsOfTheRelease(t *testing.T) {
	slow(t)
	sufferEach(t, hardLinkFaults, 3, releasedProgram(t, "SWARMNET_RELEASE"))
}

func sufferEach(t *testing.T, faults []linkFault, managers int, workersProgram string) {
	testenv.NeedsPrograms(t, "nft")
	for _, f := range faults {
		t.Run(f.String(), func(t *testing.T) {
			t.Parallel()
			newLinkLab(t, managers, workersProgram).suffer(f)
		})
	}
}

// linkLab is a cluster with two workers.
type linkLab struct {
	cluster
	all, managers []string
	nodes         map[role]string
}

// newLinkLab gives the workers another program, unless that is "".
func newLinkLab(t *testing.T, managers int, workersProgram string) linkLab {
	c := linkLab{cluster: cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: managers, Workers: 2}), t}}
	for i := range managers + 2 {
		c.all = append(c.all, fmt.Sprint("n", i+1))
	}
	c.managers = c.all[:managers]
	workers := c.all[managers:]
	if workersProgram != "" {
		for _, n := range workers {
			c.stopDaemon(n)
			c.awaitNode(n, "disconnected")
			c.succeeds(c.StartVersion(t.Context(), n, workersProgram))
			c.awaitNode(n, "ready")
		}
	}
	leader := c.awaitLeaderOtherThan("", "n1")
	followers := allBut(c.managers, leader)
	c.nodes = map[role]string{
		theLeader: leader, aFollower: followers[0], otherFollower: followers[1],
		aWorker: workers[0], otherWorker: workers[1],
	}
	return c
}

func allBut(nodes []string, left ...string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return slices.Contains(left, n) })
}

// outlastingWork takes longer than the managers need to give up a node, even after an election.
const outlastingWork = "sleep 11"

func (c linkLab) suffer(f linkFault) {
	ends := allBut([]string{c.nodes[f.from], c.nodes[f.to]}, "")
	asked := allBut(c.managers, ends...)[0]
	encrypted := map[bool]string{true: "--encrypted"}[f.traffic == "WireGuard"]
	c.sh(asked, fmt.Sprintf(`swarmnet network create -d overlay %s app
		swarmnet service create --name old --network app --replicas %d -- sh -c 'echo hello; exec sleep 1d'`,
		encrypted, len(c.all)))
	tasks := c.awaitRunning("old", len(c.all))
	affected := allBut(ends, c.nodes[aWorker], c.nodes[otherWorker])
	if len(affected) > 0 {
		c.pinSession(c.nodes[aWorker], affected[0])
		c.pinSession(c.nodes[otherWorker], affected[len(affected)-1])
	}

	c.breakLink(f, c.nodes)
	covered := c.covered(f, ends[0])
	worked := c.t.TempDir()
	// An election may leave the result of the first attempt unknown.
	c.awaitOutput(asked, "swarmnet service create -d --name new --mode global -e NODE={{.Node.Hostname}} -- "+
		"sh -c '"+outlastingWork+"; touch "+worked+"/$NODE; exec sleep 1d'; swarmnet service ls", "new ")
	for _, n := range covered {
		labtest.Eventually(c.t, "the new task of "+n, func() error {
			_, err := os.Stat(filepath.Join(worked, n))
			return err
		})
	}
	tasks = slices.DeleteFunc(tasks, func(task taskRow) bool { return !slices.Contains(covered, task.Node) })
	c.unharmed(asked, covered, tasks)
	if !f.ofHost() {
		c.reachTasks(f, tasks)
	}
	c.blamesOnly(asked, ends)
}

// covered returns the nodes to which the promise applies. It leaves out a host that can call no manager, or that has
// no data path at all.
func (c linkLab) covered(f linkFault, host string) []string {
	callsNoManager := f.traffic == "API" && f.to == allOthers
	noDataPath := f.ofHost() && (f.traffic == "VXLAN" || f.traffic == "WireGuard")
	if callsNoManager || noDataPath {
		return allBut(c.all, host)
	}
	return c.all
}

// unharmed checks that the nodes have never been down, and that the tasks still run.
func (c linkLab) unharmed(asked string, nodes []string, tasks []taskRow) {
	events := c.sh(asked, "swarmnet events --since 1h --until 0s --filter type=node", "state=")
	for event := range strings.Lines(events) {
		about := func(node string) bool { return strings.Contains(event, "node update "+node+" ") }
		if strings.Contains(event, "state=down") && slices.ContainsFunc(nodes, about) {
			c.t.Errorf("a node went down: %s", event)
		}
	}
	running := c.runningTasks(asked, "old")
	for _, was := range tasks {
		if !slices.ContainsFunc(running, func(is taskRow) bool { return strings.HasPrefix(was.ID, is.ID) }) {
			c.t.Errorf("%s has lost its task", was.Node)
		}
	}
}

// reachTasks checks that each manager of the quorum takes a change, and reaches every task.
func (c linkLab) reachTasks(f linkFault, tasks []taskRow) {
	quorum := c.managers
	ofLeader, ofFollower := f.from == theLeader || f.to == theLeader, f.from == aFollower || f.to == aFollower
	breaksRaft := !f.onlyNew && (f.traffic == "" || f.traffic == "API")
	if ofLeader && ofFollower && breaksRaft {
		quorum = allBut(quorum, c.nodes[aFollower])
		c.scriptSays(c.nodes[aFollower], "swarmnet doctor", "cannot follow the leader")
	}
	for _, manager := range quorum {
		c.must(manager, "network", "create", "-d", "overlay", "of-"+manager)
		if out := c.must(manager, "service", "logs", "old"); strings.Count(out, "hello") != len(tasks) {
			c.t.Errorf("%s lacks some logs:\n%s", manager, out)
		}
		for _, task := range tasks {
			c.must(manager, "--node", task.Node, "exec", task.ID, "true")
		}
	}
}

// blamesOnly checks that one fault of doctor names all ends of a link, and that no other node gets a fault.
func (c linkLab) blamesOnly(asked string, ends []string) {
	namesLink := func(v verdict) bool {
		return !slices.ContainsFunc(ends, func(end string) bool { return !strings.Contains(v.Found, end) })
	}
	ofBystander := func(v verdict) bool { return !slices.Contains(ends, v.Object) }
	labtest.Eventually(c.t, fmt.Sprint("doctor to name ", ends), func() error { // a busy node leaves out probes
		found, _ := c.look(asked, "doctor")
		found = slices.DeleteFunc(found, func(v verdict) bool { return v.Verdict != "wrong" || v.Kind != "node" })
		if slices.ContainsFunc(found, ofBystander) {
			c.t.Fatalf("doctor on %s must blame only %v: %+v", asked, ends, found)
		}
		if !slices.ContainsFunc(found, namesLink) {
			return fmt.Errorf("it finds %+v", found)
		}
		return nil
	})
}

// Two of five managers reach each other, and the workers have their sessions there.
func TestE2ELostQuorumEndsNoSession(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	c := newLinkLab(t, 5, "")
	workers := []string{c.nodes[aWorker], c.nodes[otherWorker]}
	c.pinSession(workers[0], c.nodes[theLeader])
	c.pinSession(workers[1], c.nodes[aFollower])
	logged := c.logsSince(workers)
	for _, n := range allBut(c.managers, c.nodes[theLeader], c.nodes[aFollower]) {
		c.succeeds(c.Kill(n))
	}
	for _, manager := range []role{theLeader, aFollower} { // each refusal takes longer than a search for a witness
		c.scriptSays(c.nodes[manager], "swarmnet network create -d overlay app", "no quorum")
	}
	for _, n := range workers {
		if log := logged(n); strings.Contains(log, "session with a manager") {
			t.Errorf("%s has lost its session:\n%s", n, log)
		}
	}
}
