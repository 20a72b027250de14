package dispatcher

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Feed is the protocol state of one session: it knows which assignment set the node has, and computes the next delta.
// It has no I/O. The methods get the newest state of the manager.
type Feed struct {
	Manager model.NodeID // the manager that holds the session
	Node    model.NodeID // the node that the session belongs to
	Epoch   uint64       // counts the starts of the node's agent
	Steps   *Steps       // the cache of state deltas, shared with the manager's other feeds; may be nil

	scope           scope  // the objects in the node's set
	sentRevision    uint64 // the revision of the last set
	checkedRevision uint64 // nothing has changed for the node between sentRevision and this revision
	appliedRevision uint64 // the last revision that the agent has applied, according to the agent
}

// Check returns an error if the session must end, because the state no longer lists it as the node's session.
func (f *Feed) Check(s *state.State) error {
	n, ok := s.Node(f.Node)
	switch {
	case !ok:
		return wire.RemovedError(f.Node)
	case n.Epoch != f.Epoch:
		return errSuperseded
	case n.Status.State != model.NodeReady || n.Status.Manager != f.Manager:
		return status.Error(codes.Aborted, "the managers have closed the session: open another")
	}
	return nil
}

// Complete returns the whole set. It is sent at the start of a session, and again if the agent reports a gap.
func (f *Feed) Complete(s *state.State) model.AssignmentSet {
	set := Assignments(s, f.Node)
	f.scope, f.sentRevision, f.checkedRevision = newScope(s, set), set.Revision, set.Revision
	return set
}

// Delta returns the changes since the last set, or false if there are none. Each delta of a session starts at the
// revision of the previous one, even if there were revisions without a change for the node.
func (f *Feed) Delta(s *state.State) (d wire.Delta, changed bool) {
	if f.scope.view == nil { // nothing has been sent yet
		return wire.DeltaOf(model.AssignmentSet{}, f.Complete(s))
	}
	d, changed = f.scope.advance(f.Steps.deltaBetween(f.scope.view, s))
	d.From, f.checkedRevision = f.sentRevision, s.Revision()
	if changed {
		f.sentRevision = s.Revision()
	}
	return d, changed
}

// Confirmed returns checkedRevision, which the manager confirms to the agent in its heartbeats: the sets that were sent
// are current up to it.
func (f *Feed) Confirmed() uint64 { return f.checkedRevision }

// Applied records the revision that the agent has applied.
func (f *Feed) Applied(revision uint64) { f.appliedRevision = revision }

// Acknowledge returns the command that records the revision which the node has applied. isAwaited reports whether a
// planner may be waiting for it.
func (f *Feed) Acknowledge(s *state.State) (ack state.Acknowledge, isAwaited bool) {
	// An agent that has applied the last set is also current for the later revisions, which changed nothing for it.
	upTo := f.appliedRevision
	if f.appliedRevision >= f.sentRevision {
		upTo = max(f.appliedRevision, f.checkedRevision)
	}
	upTo = min(upTo, s.Revision()) // this manager may be behind the one that sent the set to the agent
	n, ok := s.Node(f.Node)
	// Planners wait for changes of load balancing, and for new subnets. BalancedIn finds those that this command would
	// newly cover.
	isAwaited = ok && n.Epoch == f.Epoch && s.BalancedIn(n.Applied, upTo)
	return state.Acknowledge{Node: f.Node, Epoch: f.Epoch, Revision: upTo}, isAwaited
}
