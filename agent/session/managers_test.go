package session

import (
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestFormerManagersAreNotTried(t *testing.T) {
	s := New(Config{Managers: []string{"configured", "m1", "m2"}})
	s.Follow([]string{"m3"})
	for revision, managers := range [][]string{{"m1", "m2", "m3"}, {"m1"}} {
		set := model.EmptyAssignmentSet()
		set.Revision, set.Cluster.Managers = uint64(revision), managers
		s.publish(set)
	}
	if got := s.managers(); !slices.Equal(got, []string{"m1", "configured"}) {
		t.Errorf("it tries %v", got)
	}
}
