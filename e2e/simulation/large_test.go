package simulation

import (
	"flag"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

var size = flag.Int("nodes", 20, "the size of the large cluster")

// TestLargeCluster leads a cluster with 5 services and 50 tasks for each node through the events of
// docs/operate/sizes.md. With -v it prints the figures. All times are virtual.
func TestLargeCluster(t *testing.T) {
	if testenv.Quick() {
		t.Skip("long: make test-simulation runs it")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(min(max(80, 80000 / *size), 400))) // a thousand nodes keep 11 GiB
	s := defaultSettings()
	s.workerCount, s.loss = *size-s.managerCount, 0.01
	s.spec.MemoryBudget = 2 << 30
	l := &large{}
	simulate(t, seeds.First(t), s, func(w *World) {
		l.World, w.figures = w, newFigures()
		playScenes(t, l)
	})
	if len(l.failures) > 0 {
		t.Error(strings.Join(l.failures, "\n"))
	}
}

func playScenes(t *testing.T, l *large) {
	for _, c := range []struct {
		name        string
		play        func() scene
		took, known time.Duration // goals; 0 if there is none
	}{
		{name: "all nodes come at once", play: l.gather},
		{name: "all stacks are created at once", play: l.fill},
		{name: "a global service", play: l.global, known: time.Second},
		{name: "a rolling update", play: l.update, known: time.Second},
		{name: "a rack is lost", play: l.loseRack},
		{name: "it is back", play: l.returnRack, took: 15 * time.Second},
		{name: "a new leader, and new sessions for all", play: l.newLeader, took: 15 * time.Second},
		{name: "a cut into halves has healed", play: l.halves, took: 15 * time.Second},
	} {
		sentBefore := l.figures.batchBytes
		s := c.play()
		t.Logf("%s: all is right after %.1f s; 99 %% of %d changes are known within %.2f s",
			c.name, s.took.Seconds(), s.changes, s.known.Seconds())
		leader := l.leader()
		t.Logf("  a node has received %d KiB of gossip batches, and stores %d KiB of the leader's; tables too large: %t",
			(l.figures.batchBytes-sentBefore) / *size >> 10, sizeOfBatches(leader.daemon.gossip.speaker.Since(leader.id, gossip.Head{}))>>10,
			leader.daemon.publisher.Header().TooLarge)
		if len(l.failures) > 0 {
			l.abort("that was in the scene: %s", c.name)
		}
		settlesLate := c.took > 0 && s.took > c.took
		spreadsInTime := s.known <= c.known && s.changes > 0
		spreadsLate := c.known > 0 && !spreadsInTime
		if settlesLate || spreadsLate {
			t.Errorf("%s: the goals are %v until all is right, and %v until a change is known", c.name, c.took, c.known)
		}
	}
	sent := l.idle()
	t.Logf("an idle node sends %.0f B/s for the gossip's tables", sent)
	if len(l.failures) > 0 || sent == 0 || sent > 1000 {
		t.Errorf("an idle cluster is not quiet: %v", l.failures)
	}
	tasks, heap := l.truth().TaskCount(), leadersHeap(l.World)
	t.Logf("the leader keeps %d MiB for %d tasks, its plans and its sessions", heap>>20, tasks)
	if heap*3/2 > 1<<30 { // a daemon allows half its heap in garbage
		t.Error("a manager needs more than 1 GiB")
	}
}

// leadersHeap returns by how much the heap shrinks when the leader ends.
func leadersHeap(w *World) uint64 {
	heap := func() uint64 {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc
	}
	leader := w.leader()
	host, files := leader.manager(), leader.raftDisk.files
	w.newest = nil
	before := heap()
	host.stop()
	synctest.Wait()
	host.Manager, host.api, host.handlers = nil, manager.API{}, nil
	defer runtime.KeepAlive(files)
	return before - min(before, heap())
}
