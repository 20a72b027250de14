package member

import (
	"log/slog"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// A node that falls silent is not declared dead before a probe has failed (0.5 s) and the suspicion has lasted 1.5 s.
// The time is virtual.
func TestShortSilenceIsNoDeath(t *testing.T) {
	for phase := range 10 {
		virtually(t, 3, func(t *testing.T, w *world) {
			for i := range 3 {
				w.up(i, w.settings(1, key1))
			}
			time.Sleep(10*time.Second + time.Duration(phase)*50*time.Millisecond)
			silent := w.infos[2].GossipAddr.String()
			w.net.cut(func(from, to string) bool { return from == silent || to == silent })
			is := func(want gossip.Liveness) bool {
				return w.nodes[0].View().Nodes["node2"] == want && w.nodes[1].View().Nodes["node2"] == want
			}
			time.Sleep(1990 * time.Millisecond)
			if !is(gossip.Alive) {
				t.Error("the node is dead after less than 2 s of silence")
			}
			w.eventually("the node is dead", 10*time.Second, func() bool { return is(gossip.Dead) })
		})
	}
}

func TestANodeThatRunsLateWaitsLongerForItsPeers(t *testing.T) {
	for _, size := range []int{3, smallCluster + 2} {
		virtually(t, size, func(t *testing.T, w *world) {
			w.prepare = func(_ int, m *Member) { m.log = slog.New(slog.DiscardHandler) }
			for i := range size {
				w.up(i, w.settings(1, key1))
			}
			w.eventually("all are alive", 15*time.Second, w.whole)
			defer lag.Start().Stop()
			silent := w.infos[2].GossipAddr.String()
			dead := func() bool { return w.nodes[0].View().Nodes[w.infos[2].NodeID] == gossip.Dead }
			w.net.cut(func(from, to string) bool { return from == silent || to == silent })
			time.Sleep(time.Second + lag.MaxGrace)
			if dead() {
				t.Errorf("one of %d nodes is dead before the end of its grace", size)
			}
			w.eventually("the node is dead", 15*time.Second, dead)
		})
	}
}
