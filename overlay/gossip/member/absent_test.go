package member

import (
	"log/slog"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/overlay/gossip"
)

func TestAPeerIsAliveAsLongAsItAnswers(t *testing.T) {
	virtually(t, smallCluster+2, func(t *testing.T, w *world) {
		w.prepare = func(_ int, m *Member) { m.log = slog.New(slog.DiscardHandler) }
		for i := range w.nodes {
			w.up(i, w.settings(1, key1))
		}
		w.eventually("all are alive", 15*time.Second, w.whole)
		is := func(i int, want gossip.Liveness) func() bool {
			return func() bool { return w.nodes[0].View().Nodes[w.infos[i].NodeID] == want }
		}
		slandered := listedNode(w.infos[1])
		w.nodes[0].noteMember(&slandered, false)
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if !is(1, gossip.Alive)() {
				t.Fatal("a peer that answers is dead")
			}
		}
		w.kill(1)
		w.eventually("the silent peer is dead", 10*time.Second, is(1, gossip.Dead))
		if err := w.nodes[2].Leave(5 * time.Second); err != nil {
			t.Fatal(err)
		}
		w.eventually("the peer that has left is dead", time.Minute, is(2, gossip.Dead))
	})
}

// The kernel of a hung daemon still accepts connections. Only a longer probe interval gives it more time.
func TestAHungPeerOfALargeClusterIsDeadAfterItsPings(t *testing.T) {
	for interval, wantDead := range map[time.Duration]bool{0: true, 5 * time.Second: false} {
		virtually(t, smallCluster+2, func(t *testing.T, w *world) {
			w.prepare = func(_ int, m *Member) {
				m.log = slog.New(slog.DiscardHandler)
				m.cfg.ProbeInterval = max(m.cfg.ProbeInterval, interval)
			}
			for i := range w.nodes {
				w.up(i, w.settings(1, key1))
			}
			w.eventually("all are alive", time.Minute, w.whole)
			hung := w.infos[1]
			w.net.mute.Store(new(hung.GossipAddr.String()))
			w.nodes[0].noteMember(new(listedNode(hung)), false)
			time.Sleep(time.Second)
			if dead := w.nodes[0].View().Nodes[hung.NodeID] == gossip.Dead; dead != wantDead {
				t.Errorf("with the interval %v, the peer is dead after a second: %v", interval, dead)
			}
		})
	}
}
