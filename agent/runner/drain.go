package runner

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/model"
)

// To drain a task means to take it out of the load balancers before it stops. The predicates of this file delay the
// stop until then.

// balancerInterval is the interval at which the node's own balancers are checked.
const balancerInterval = 10 * time.Millisecond

// GossipTime is the maximum time that gossip needs to reach every node that can be reached.
const GossipTime = time.Second

// balancerTimeout bounds the wait for the node's own balancers, because another failure may prevent their update.
const balancerTimeout = 5 * time.Second

// isInLocalBalancers reports whether the node's own balancers may still select a task that must stop. The managers have
// waited for the acknowledgements of all nodes with a session. But if this node had no session, it receives the drain
// and the stop at once. It then waits until it has applied stateRevision, the revision with the stop, for at most
// balancerTimeout.
func (r *runner) isInLocalBalancers(want desired.Task, stateRevision uint64, workload executor.Status) bool {
	mustStop := want.Desired >= model.DesireShutdown || want.Status.State.Terminal()
	running := workload.Phase == executor.Running && !workload.Stopping
	// A task that runs in a terminal state was given up by the managers while its node was away. They have released its
	// endpoints, but the node's own balancers may still have it.
	mayBeBackend := len(want.Endpoints) > 0 || want.Status.State.Terminal()
	if want.Standalone() || !mustStop || !running || !mayBeBackend {
		r.waits.balancers.reset()
		return false
	}
	if r.cfg.Node.Applied() >= stateRevision {
		return false
	}
	left := balancerTimeout - r.waits.balancers.elapsed()
	if left > 0 {
		r.stepAgainIn(min(left, balancerInterval))
	}
	return left > 0
}

// hasDrainSpread reports whether the other nodes have had enough time to receive by gossip that a task drains. This is
// for unhealthy tasks that the node stops by itself (task.GivesUp). For all others, it reports true. There is no
// acknowledgement, because the managers may be unreachable.
func (r *runner) hasDrainSpread(want desired.Task, in task.Input) bool {
	if !task.GivesUp(in) || in.Workload.Phase != executor.Running || len(want.Endpoints) == 0 {
		r.waits.gossip.reset()
		return true
	}
	left := GossipTime - r.waits.gossip.elapsed()
	if left > 0 {
		r.stepAgainIn(left)
	}
	return left <= 0
}
