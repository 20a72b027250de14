package raftnode

import "testing"

func TestSuccessorHasTheLongestLog(t *testing.T) {
	member := func(id, match uint64) Member {
		return Member{Peer: Peer{ID: id}, Voter: true, Active: true, Match: match}
	}
	learner, silent := member(5, 9), member(6, 9)
	learner.Voter, silent.Active = false, false
	if next, ok := Successor(1, []Member{member(1, 9), member(2, 3), member(3, 8), member(4, 7), learner, silent}); !ok || next.ID != 3 {
		t.Errorf("got %v, %t", next, ok)
	}
	if next, ok := Successor(1, []Member{member(1, 9), learner, silent}); ok {
		t.Errorf("got %v", next)
	}
}
