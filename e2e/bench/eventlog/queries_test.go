package eventlog

import (
	"testing"
	"time"
)

func TestQueriesWaitForTheLastNode(t *testing.T) {
	const addr = "10.77.0.2"
	nodes := []string{"n1", "n2"}
	var log Log
	add := func(kind Kind, node string) time.Time {
		at := time.Unix(int64(len(log)+1), 0)
		log = append(log, Event{At: at, Kind: kind, Node: node, Addr: addr})
		return at
	}

	add(Resolved, "n1")
	add(Reached, "n1")
	add(Resolved, "n2")
	if _, ok := log.ReachedBy(nodes, addr); ok {
		t.Error("reached by all, although n2 has only resolved the task")
	}
	reached := add(Reached, "n2")
	if at, _ := log.ReachedBy(nodes, addr); !at.Equal(reached) {
		t.Errorf("reached at %v, want %v", at, reached)
	}

	add(Dropped, "n1")
	add(Dropped, "n2")
	if log.CameBack(nodes, addr, reached) {
		t.Error("came back, although no node has resolved the task again")
	}
	add(Resolved, "n1")
	if _, ok := log.DroppedBy(nodes, addr); ok {
		t.Error("dropped by all, although n1 resolves the task again")
	}
	dropped := add(Dropped, "n1")
	if at, _ := log.DroppedBy(nodes, addr); !at.Equal(dropped) {
		t.Errorf("dropped at %v, want %v", at, dropped)
	}
	if !log.CameBack(nodes, addr, reached) {
		t.Error("the task's return to n1 is missed")
	}
}
