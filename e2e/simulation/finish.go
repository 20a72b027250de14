package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// healWithin is the time after the last fault within which every node must have a session. It covers an election,
	// and a node's longest pause between two attempts.
	healWithin = 20 * time.Second
	// convergeWithin is the time within which all must be as the users have asked, when they have done their part.
	convergeWithin = 3 * time.Minute
)

// finish ends all faults, and judges liveness.
func (d *driver) finish() {
	d.note("all faults end")
	for _, f := range d.faults {
		d.endFault(f)
	}
	d.tellStrayNodes()
	d.awaitSessions()
	for _, n := range d.nodes {
		d.makeUsable(n)
	}
	d.awaitSessions()
	d.freeGroups()
	d.cancelMoves()
	d.rollOutGoodReleases()
	d.converge()
	d.model.allRead()
	if err := d.checkNodes(); err != nil {
		d.fail("when all is quiet, %v", err)
	}
}

func (w *World) awaitSessions() {
	lacksSession := func(n *node) bool { return !w.connected(n) || n.inState().Status.State != model.NodeReady }
	if !w.poll(healWithin, func() bool { return !slices.ContainsFunc(w.nodes, lacksSession) }) {
		w.abort("after %v without a fault, these have no session: %v", healWithin, filter(w.nodes, lacksSession))
	}
}

// connected reports whether the managers answer a node.
func (w *World) connected(n *node) bool {
	d, leader := n.daemon, w.leader()
	return d != nil && d.peer != nil && d.live && leader != nil && w.calls(n, d.peer) && w.follows(d.peer, leader)
}

// makeUsable ends a node's drain, and gives it the newest version and the driver that its tasks may need.
func (d *driver) makeUsable(n *node) {
	d.endDrain(n)
	lacksDriver := d.hasDevices && n.devices == nil
	if n.level < version.FeatureLevel || lacksDriver {
		n.level = version.FeatureLevel
		if d.hasDevices {
			n.devices = []string{gpu}
		}
		d.restart(n)
		d.run(time.Second)
		d.awaitSessions()
	}
}

// converge follows the advice of waiting slots, until all is as the users have asked, and stays so.
func (d *driver) converge() {
	const mostAdvice = 40
	followed := 0
	for end := d.now + convergeWithin; len(d.failures) == 0; d.run(time.Second) {
		why := d.whyUnsettled()
		switch {
		case why == "" && d.now-max(d.changedAt, d.ended, d.relinked) > steady:
			return
		case d.now > end:
			d.abort("in the end, %s", cmp.Or(why, "the managers do not come to rest"))
		case followed < mostAdvice && d.followAdvice():
			followed++
			d.run(5 * time.Second)
			end = d.now + convergeWithin
		}
	}
	panic(aborted{})
}

// whyUnsettled returns something that is not as it should be in the end, or "".
func (w *World) whyUnsettled() string {
	checks := []func() error{w.checkGroup, w.checkServices, w.checkTasks, w.checkReports, w.checkNetworks, w.truth().Check}
	for _, check := range checks {
		if err := check(); err != nil {
			return err.Error()
		}
	}
	return ""
}

// checkGroup checks that the nodes have their roles, and that the cluster has finished its own changes.
func (w *World) checkGroup() error {
	want := w.withRole(model.RoleManager)
	cluster, _ := w.truth().Cluster()
	switch running := filter(w.nodes, func(n *node) bool { return n.manager() != nil }); {
	case !slices.Equal(running, want) || w.voters() != len(want):
		return fmt.Errorf("the managers are %v with %d voters, and should be %v", running, w.voters(), want)
	case w.truth().Level() != version.FeatureLevel:
		return fmt.Errorf("the cluster stays at level %d", w.truth().Level())
	case cluster.CA.Rotating() && w.truth().NodeCount() == len(w.nodes):
		return fmt.Errorf("the rotation of the root does not end")
	}
	return nil
}

// checkServices checks that each service has its number of workloads.
func (w *World) checkServices() error {
	truth := w.truth()
	for v := range truth.Services() {
		want, status := int(v.Spec.Replicas), orchestrator.StatusIn(truth, v)
		if v.Spec.Mode.PerNode() {
			want = len(w.nodes)
		}
		switch got := len(w.workloadsOf(v.ID)); {
		case v.Removing:
			return fmt.Errorf("%s is not removed", v.Spec.Name)
		case truth.Shared().HasUnusedRetiredPorts(&v):
			return fmt.Errorf("%s keeps its retired ports", v.Spec.Name)
		case v.Spec.Task.RunOf != nil: // see checkTasks
		case v.Spec.Mode.IsJob() && status.Converged:
		case got != want || !v.Update.Settled() || v.Spec.Mode.IsJob():
			return fmt.Errorf("%s has %d of %d tasks: %s %v", v.Spec.Name, got, want, v.Update.Message, status.Problems)
		}
	}
	return nil
}

// checkTasks checks that the managers' tasks are the nodes' workloads, and that no run waits.
func (w *World) checkTasks() error {
	for t := range w.truth().Tasks() {
		n := w.byID[t.Node]
		isDue := t.Desired == model.DesireRunning && n != nil && n.id == t.Node && !t.Standalone()
		isLate := isDue && t.Status.State < model.TaskRunning
		hasNode := slices.ContainsFunc(slices.Collect(w.truth().Nodes()), t.Spec.Placement.Matcher()) // or that was removed
		isUnfinishedRun := t.Spec.RunOf != nil && !t.Status.State.Terminal() && hasNode
		if isLate || isUnfinishedRun {
			return fmt.Errorf("%s is %s: %s", t.SlotName(), t.Status.State, t.Status.Message)
		}
	}
	for _, n := range w.nodes {
		for _, l := range n.running() {
			t, _ := w.truth().Task(l.task.ID)
			if t.Node != n.id || t.Status.State != model.TaskRunning {
				return fmt.Errorf("%s runs on %s, and the managers know of %s", l.task.SlotName(), n.name, t)
			}
		}
	}
	return nil
}

// checkReports checks that the managers have what each node has last reported, and that it follows their assignments.
func (w *World) checkReports() error {
	for _, n := range w.nodes {
		switch d, is := n.daemon, n.inState(); {
		case d == nil || d.planned.TablesRevision != 0:
			return fmt.Errorf("%s does not follow its session", n.name)
		case len(d.paths) > 0:
			return fmt.Errorf("the gossip of %s lacks %v", n.name, d.paths)
		case len(is.Paths) > 0 || !is.SwitchReport.Equal(d.switchReport):
			return fmt.Errorf("the managers keep an old report of %s: %v %v", n.name, is.Paths, is.SwitchReport)
		}
	}
	return nil
}
