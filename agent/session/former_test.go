package session

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// TestFormerManager connects the agent to a manager from before the cluster's recovery. The agent must leave it, and
// keep the set of the new managers.
func TestFormerManager(t *testing.T) {
	m := newManager(t)
	s := startSession(t, "", m.addr)
	set := model.EmptyAssignmentSet()
	set.Self, set.Revision, set.Cluster.ID, set.Cluster.Epoch = "n1", 5, "c1", 2
	tk := within(t, "a stream", m.streams)
	tk.welcome(t, 1)
	tk.complete(t, set)
	for s.Read().Set.Cluster.Epoch != 2 {
		within(t, "the set", s.Changed())
	}
	tk.hang <- nil

	former := set
	former.Revision, former.Cluster.Epoch = 9, 1
	tk = within(t, "another stream", m.streams)
	if got := tk.hello.GetClusterEpoch(); got != 2 {
		t.Errorf("the agent says epoch %d", got)
	}
	tk.welcome(t, 1)
	tk.complete(t, former)
	within(t, "the end of the stream", tk.out.Context().Done())
	if got := s.Read().Set; got.Cluster.Epoch != 2 || got.Revision != 5 {
		t.Errorf("the agent follows a former manager: epoch %d, revision %d", got.Cluster.Epoch, got.Revision)
	}
}
