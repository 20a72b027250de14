package state

import (
	"slices"
	"strconv"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func withNodes(s *State, ids ...model.NodeID) *State {
	x := newTx(s, Meta{})
	for _, id := range ids {
		put(x, model.Node{ID: id})
	}
	return x.commit()
}

func TestSinceNamesWhatWasWritten(t *testing.T) {
	first := withNodes(New(), "a")
	second := withNodes(first, "b", "c", "b")
	if refs, ok := second.Since(first.Mark()); !ok || !slices.Equal(refs, []Ref{{KindNode, "b"}, {KindNode, "c"}}) {
		t.Errorf("got %v, %t", refs, ok)
	}
	if refs, ok := second.Since(second.Mark()); !ok || refs != nil {
		t.Errorf("a state differs from itself: %v, %t", refs, ok)
	}
	for name, m := range map[string]Mark{
		"no state": {}, "a sibling": withNodes(first, "d").Mark(), "a later state": withNodes(second, "e").Mark(),
		"another history": New().Mark(),
	} {
		if _, ok := second.Since(m); ok {
			t.Errorf("the state claims to stem from %s", name)
		}
	}
}

func TestSinceForgetsOldWrites(t *testing.T) {
	many := make([]model.NodeID, journalChunk)
	for i := range many {
		many[i] = model.NodeID(strconv.Itoa(i))
	}
	first := withNodes(New(), "a")
	second := withNodes(first, many...)
	if refs, ok := second.Since(first.Mark()); !ok || len(refs) != journalChunk {
		t.Errorf("got %d objects, %t", len(refs), ok)
	}
	if _, ok := withNodes(second, many...).Since(first.Mark()); ok {
		t.Error("the journal has no bound")
	}
}
