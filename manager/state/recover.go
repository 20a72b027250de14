package state

import (
	"errors"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// RecoverConfig describes how to create a new cluster from a copy of the state after all managers were lost.
type RecoverConfig struct {
	At time.Time
	// Node is the only manager. It is created if the state does not have it.
	Node model.Node
	// Level is the feature level that this manager allows. The cluster rises to it at once.
	Level uint32
	// Trial, if not nil, asks for a rehearsal beside the original cluster. The state gets the id and keys of Trial, and
	// loses all other nodes.
	Trial *model.Cluster
}

// Successor is the initial state for a new group of managers.
type Successor struct {
	State  *State
	RaftID uint64 // the raft id of the manager in the new group
	// Former are the nodes that were managers, as they were before they became workers.
	Former []model.Node
}

// revisionGap is added to the revision. The copy may be older than the last state that nodes have seen, and a revision
// must never refer to two different states.
const revisionGap = 1 << 32

// Recover returns the state of the new cluster. Its epoch is higher than that of any other cluster made from the same
// state, provided that the clocks are right. Agents follow the cluster with the highest epoch, and managers with a
// lower epoch give up.
func (s *State) Recover(cfg RecoverConfig) (Successor, error) {
	if _, ok := s.Cluster(); !ok {
		return Successor{}, errors.New("the state holds no cluster")
	}
	x := newTx(s, Meta{At: cfg.At, Actor: "recovery"})
	x.s.revision += revisionGap
	x.do(RaiseLevel{Level: cfg.Level})
	if last := s.LastChange(); last.After(cfg.At) { // the copy comes from a clock that was ahead
		x.applyClockStep(cfg.At.Sub(last))
	}
	c := x.s.cluster.v
	c.Epoch = max(c.Epoch+1, uint64(max(cfg.At.UnixMilli(), 0)))
	put(x, c)
	var out Successor
	for n := range s.Nodes() {
		// Spec.Role is the wanted role, and Role that of the node's certificate.
		wasManager := n.Spec.Role == model.RoleManager || n.Role == model.RoleManager || n.RaftID != 0
		if n.ID == cfg.Node.ID || !wasManager {
			continue
		}
		out.Former = append(out.Former, n)
		n.Spec.Role, n.Role, n.RaftID = model.RoleWorker, model.RoleWorker, 0
		put(x, n)
	}
	if _, known := s.Node(cfg.Node.ID); !known {
		if r := x.do(CreateNode{Node: cfg.Node}); r.Err != nil {
			return Successor{}, errors.New(r.Err.Message)
		}
	}
	n, _ := x.s.Node(cfg.Node.ID)
	out.RaftID = x.s.nextRaftID
	x.s.nextRaftID++
	n.Spec.Role, n.Role, n.RaftID = model.RoleManager, model.RoleManager, out.RaftID
	put(x, n)
	// The backup may be out of date about the holders of routed floating IPs, and about one-off tasks (runs).
	x.revokeGrants()
	x.cancelRuns(s)
	switch {
	case cfg.Trial != nil:
		x.isolateTrial(*cfg.Trial, n.ID)
		x.disableRoutedAddresses(n.ID)
		out.Former = nil
	case x.s.Level() >= model.SlotLevel: // lower levels cannot store a Cluster.Recovery
		x.awaitNodes(s, out.Former)
		x.markVolumesRestored()
	}
	out.State = x.commit()
	return out, nil
}

// awaitNodes gives the nodes of the backup time to find the new manager. It stops the tasks that must not simply start
// now. It also records a Cluster.Recovery with three lists:
//   - the nodes that have yet to report the addresses that they use: see apply_addressuse.go;
//   - the networks that no such report has mentioned yet;
//   - the former managers, which must be told of the recovery.
func (x *tx) awaitNodes(backup *State, former []model.Node) {
	r := model.Recovery{Revision: x.s.revision, Due: x.m.At.Add(model.MassLossWait)}
	for old := range backup.Nodes() {
		r.Nodes = append(r.Nodes, old.ID)
		n, _ := x.s.Node(old.ID)
		switch n.Status.State {
		case model.NodeReady, model.NodeDisconnected:
			n.Status = model.NodeStatus{
				State: model.NodeDisconnected, Since: x.m.At, Message: "awaited after the recovery of the cluster",
			}
		case model.NodeDown: // it may have returned since the backup, and got addresses and data
		default:
			continue
		}
		n.Status.Awaited = r.Due
		// Wait for the node's list of volumes, if both the cluster and the node are new enough for that. A clone's is
		// ignored.
		n.VolumesPending = min(x.s.Level(), n.Description.FeatureLevel) >= model.VolumeLevel && n.Original == nil
		put(x, n)
	}
	for t := range backup.Tasks() {
		// Since the backup, the slot may have got its data on another node. Lower levels do not record where data is.
		dataMayHaveMoved := isStartingWithData(t) && x.s.Level() >= model.VolumeLevel
		// It may have started with addresses that the backup lacks, and could then never get others.
		mayHaveAddresses := backup.Shared().AwaitsEndpoints(&t)
		if dataMayHaveMoved || mayHaveAddresses || wouldSkipFence(t) {
			x.do(SetDesired{Task: t.ID, Desired: model.DesireShutdown, Reason: "cluster restored"})
		}
	}
	for n := range backup.Networks() {
		r.Networks = append(r.Networks, n.ID)
	}
	for _, n := range former {
		r.Former = append(r.Former, model.FormerManager{Node: n.ID, Addr: n.Description.APIAddr})
	}
	for _, f := range backup.recovery().Former { // those that an earlier recovery may not have reached
		n, _ := backup.Node(f.Node)
		hasReturned := n.Status.State == model.NodeReady
		isManagerAgain := n.Spec.Role == model.RoleManager // so it is listed above, or is the new manager
		if !hasReturned && !isManagerAgain {
			r.Former = append(r.Former, f)
		}
	}
	c := x.s.cluster.v
	c.Recovery = &r
	put(x, c)
}

// wouldSkipFence reports whether a fenced task was told to run, and has not started. A fenced task stops by itself when
// its node loses the managers, so that its slot never has two writers.
//
// After a recovery, a task that the backup does not know may still run in the slot. New tasks wait until that one must
// have stopped, but t would start at once. So t must be replaced.
func wouldSkipFence(t model.Task) bool {
	notStarted := t.Desired == model.DesireRunning && t.Status.State < model.TaskRunning
	return notStarted && t.Spec.OnNodeLoss() == model.NodeLossFence
}

// isolateTrial gives the cluster the id and keys of trial, and removes all nodes but self. So it sends nothing to the
// nodes of the original cluster, and they refuse its certificates.
func (x *tx) isolateTrial(trial model.Cluster, self model.NodeID) {
	for _, n := range slices.Collect(x.s.Nodes()) {
		if n.ID != self {
			x.do(RemoveNode{ID: n.ID, Force: true})
		}
	}
	c := x.s.cluster.v
	remove[model.Cluster](x, c.ID)
	c.ID, c.CA, c.Tokens, c.GossipKeys = trial.ID, trial.CA, trial.Tokens, trial.GossipKeys
	c.LimitedTokens, c.Recovery = nil, nil
	c.LastBackup = time.Time{}
	put(x, c)
}

// LastChange returns the time of the last change to any object. It goes by revisions, because the clock may have been
// set back.
func (s *State) LastChange() time.Time {
	var last model.Meta
	for _, k := range storedKinds {
		if m := k.lastChange(s); m.Updated > last.Updated {
			last = m
		}
	}
	return last.UpdatedAt
}
