package state

import (
	"errors"
	"time"

	"github.com/swarmnet/swarmnet"
)

// RecoverConfig describes how to create a new cluster from a copy of the state after all managers were lost.
type RecoverConfig struct {
	At time.Time
	// Node is the only manager. It is created if the state does not have it.
	Node swarmnet.Node
}

// Successor is the initial state for a new group of managers.
type Successor struct {
	State  *State
	RaftID uint64 // the raft id of the manager in the new group
	// Former are the nodes that were managers, as they were before they became workers.
	Former []swarmnet.Node
}

// revisionGap is added to the revision. The copy may be older than the last state that nodes have seen, and a revision
// must never refer to two different states.
const revisionGap = 1 << 32

// Recover returns the state of the new cluster. Its epoch is higher than that of any other cluster made from the same
// state, provided that the clocks are right. Agents follow the cluster with the highest epoch, and managers with a
// lower epoch give up.
func (s *State) Recover(a RecoverConfig) (Successor, error) {
	c, ok := s.Cluster()
	if !ok {
		return Successor{}, errors.New("the state holds no cluster")
	}
	x := begin(s, Meta{At: a.At, Actor: "recovery"})
	x.s.revision += revisionGap
	c.Epoch = max(c.Epoch+1, uint64(max(a.At.UnixMilli(), 0)))
	put(x, c)
	var out Successor
	for n := range s.Nodes() {
		if n.ID == a.Node.ID || n.Spec.Role != swarmnet.RoleManager && n.Role != swarmnet.RoleManager && n.RaftID == 0 {
			continue
		}
		out.Former = append(out.Former, n)
		n.Spec.Role, n.Role, n.RaftID = swarmnet.RoleWorker, swarmnet.RoleWorker, 0
		put(x, n)
	}
	if _, known := s.Node(a.Node.ID); !known {
		if r := x.do(CreateNode{Node: a.Node}); r.Err != nil {
			return Successor{}, errors.New(r.Err.Message)
		}
	}
	n, _ := x.s.Node(a.Node.ID)
	out.RaftID = x.s.nextRaftID
	x.s.nextRaftID++
	n.Spec.Role, n.Role, n.RaftID = swarmnet.RoleManager, swarmnet.RoleManager, out.RaftID
	put(x, n)
	out.State = x.commit()
	return out, nil
}

// LastChange returns the time of the last change to any object.
func (s *State) LastChange() (last time.Time) {
	for _, k := range kinds {
		if at := k.lastChange(s); at.After(last) {
			last = at
		}
	}
	return last
}
