package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Run plans on a draft, a scratch state that collects the commands. It returns the time at which it must run again even
// if the state does not change, or zero. leaderSince is the start of the leader's term, or the last jump of its wall
// clock. Waits for nodes count from then.
func Run(d *state.Draft, leaderSince time.Time) time.Time {
	return Follow(agenda.Everything(d), leaderSince)
}

// Follow is like Run, but evaluates only what is due in the work queue a. Each evaluation notes in a Wait on which
// parts of the state, times and acknowledgements it depends. It is due again when one of them changes.
func Follow(a *agenda.Agenda, leaderSince time.Time) time.Time {
	d := a.Draft()
	if _, ok := d.View().Cluster(); !ok {
		return time.Time{}
	}
	p := newPlanner(d, leaderSince)
	// First the nodes are evaluated. Once calls the function only if that is due, and returns the time of its next timer.
	nextRun := a.Once(agenda.WatchNodes, func(w *agenda.Wait) {
		p.wait = w
		w.On(agenda.Nodes)
		p.planNodes()
		p.removeRejoined() // the old nodes of hosts that have joined again
	})
	// Then the services. A service may wait until all nodes have applied some revision. So the pass gets a function
	// that tells it how far they are.
	pass := a.Pass(agenda.Orchestrate, p.acknowledgedRevision)
	for id := range pass.Services() {
		// Look runs one evaluation, and remembers w.
		pass.Look(id, func(w *agenda.Wait) {
			p.wait = w
			p.planService(id)
		})
	}
	// If a service waits for acknowledgements, the plan must also run when the wait for an absent node times out.
	if pass.Listens() {
		nextRun = agenda.Earlier(nextRun, p.ackedValidUntil)
	}
	return agenda.Earlier(nextRun, pass.End()) // End returns the earliest timer of the services
}

// planner holds the state of one plan.
type planner struct {
	draft       *state.Draft // takes the commands, and shows the state with their effects
	view        state.Shared // reads that state without copies
	now         time.Time
	leaderSince time.Time
	clusterSpec model.ClusterSpec
	wait        *agenda.Wait // collects the topics and timers on which the current evaluation depends
	// ackedRevision caches the result of acknowledgedRevision. At ackedValidUntil, a disconnected node ceases to be waited
	// for, so the result may change.
	ackedRevision   *uint64
	ackedValidUntil time.Time
	// answering caches the names of the nodes for which answersOnDataPath holds.
	answering map[string]bool
	// drainsAtOnce lets the tasks of a drained node stop without waiting for successors. It is set for dry runs
	// (Vacate).
	drainsAtOnce bool
}

func newPlanner(d *state.Draft, leaderSince time.Time) *planner {
	cluster, _ := d.View().Cluster()
	return &planner{draft: d, view: d.View().Shared(), now: d.Now(), leaderSince: leaderSince, clusterSpec: cluster.Spec}
}

// hasPassed reports whether t has passed. If not, it sets a timer, so that Run is called again at t.
func (p *planner) hasPassed(t time.Time) bool {
	if !t.After(p.now) {
		return true
	}
	p.wait.Until(t)
	return false
}

// hasElapsed reports whether d has passed since a time in an object's Meta. A step of the clock does not shift those, so
// one that lies ahead is from before the clock was set back. Its wait is over, or it would last as long as the step.
func (p *planner) hasElapsed(since time.Time, d time.Duration) bool {
	const skew = time.Second // between the clocks of two leaders
	return since.After(p.now.Add(skew)) || p.hasPassed(since.Add(d))
}

// planAgainAt sets a timer, so that the service is evaluated again at t, unless that has passed.
func (p *planner) planAgainAt(t time.Time) {
	if t.After(p.now) {
		p.wait.Until(t)
	}
}

// planAgainOn has the service evaluated again when one of some parts of the state changes. Changes of its own objects,
// and of the nodes of its tasks, always do that.
func (p *planner) planAgainOn(topics ...agenda.Topic) { p.wait.On(topics...) }

var emptyNode model.Node

// node returns a node, or an empty one if it does not exist.
func (p *planner) node(id model.NodeID) *model.Node {
	if n := p.view.Node(id); n != nil {
		return n
	}
	return &emptyNode
}
