package raftnode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
)

// TestCommitIsNotSynced shows that a member syncs its log once for each entry, and not again when it learns that the
// entry is committed.
func TestCommitIsNotSynced(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	syncs := map[uint64]int{}
	for _, id := range g.ids() {
		g.nodes[id].fs.Inject(func(op vfs.Op) error {
			if op.Kind == "sync" {
				syncs[id]++
			}
			return nil
		})
	}
	const entries = 10
	for i := range entries {
		g.propose(1, fmt.Sprint("x", i))
		g.stabilize()
	}
	for _, id := range g.ids() {
		if syncs[id] < entries || syncs[id] > entries+2 { // two for a new segment
			t.Errorf("member %d synced %d times for %d entries", id, syncs[id], entries)
		}
	}
	// After a simultaneous power failure of all members, all entries must still exist.
	for _, id := range g.ids() {
		g.crash(id, nil)
	}
	for _, id := range g.ids() {
		if err := g.start(id, false); err != nil {
			t.Fatal(err)
		}
	}
	g.awaitLeader()
	for _, id := range g.ids() {
		if got := len(g.nodes[id].state.Items); got != entries {
			t.Errorf("member %d has %d of %d entries after all lost power", id, got, entries)
		}
	}
}

// TestLogIsShortenedAfterASlowSnapshot applies many entries while a snapshot waits to be written. They must not stay in
// memory, and in the log that each start reads, until the regular snapshots come.
func TestLogIsShortenedAfterASlowSnapshot(t *testing.T) {
	const most = 1000 // bytes
	g := newGroup(t)
	g.grow(1)
	n := g.nodes[1].node
	n.core.cfg.SnapshotBytes = most
	large := strings.Repeat("x", most)
	for range 20 {
		g.propose(1, large)
		for range 5 {
			for _, step := range []func() (bool, error){n.stepRaft, n.stepLog, n.stepApply} {
				if _, err := step(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if got := len(g.nodes[1].state.Items); got != 20 {
		t.Fatalf("%d entries were applied", got)
	}
	g.nodes[1].state.Items = nil // the state is small; only its log is large
	g.nodes[1].state.Seen = map[string]int{}
	for range 3 {
		g.stabilize()
		g.propose(1, "small")
	}
	g.stabilize()
	if size := dataSize(n.storage.entries); size > most || size != n.storage.size() {
		t.Errorf("the log has %d bytes, and counts %d", size, n.storage.size())
	}
}
