package member

import (
	"log/slog"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/gossip"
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
			if time.Sleep(100 * time.Millisecond); !is(1, gossip.Alive)() {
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

func TestABusyPeerGetsMoreTimeThanOneThatIsGone(t *testing.T) {
	virtually(t, smallCluster+2, func(t *testing.T, w *world) {
		w.prepare = func(_ int, m *Member) { m.log = slog.New(slog.DiscardHandler) }
		for i := range w.nodes {
			w.up(i, w.settings(1, key1))
		}
		w.eventually("all are alive", 15*time.Second, w.whole)
		dead := func(i int) bool { return w.nodes[0].View().Nodes[w.infos[i].NodeID] == gossip.Dead }
		const busy, cut, killed = 1, 2, 3
		w.net.mute.Store(new(w.infos[busy].GossipAddr.String()))
		silent := w.infos[cut].GossipAddr.String()
		w.net.cut(func(from, to string) bool { return from == silent || to == silent })
		w.kill(killed)
		for _, i := range []int{busy, cut, killed} {
			w.nodes[0].noteMember(new(listedNode(w.infos[i])), false)
		}
		time.Sleep(time.Second)
		if !dead(cut) || !dead(killed) {
			t.Errorf("dead after a second: the peer that is cut off %v, the killed one %v", dead(cut), dead(killed))
		}
		time.Sleep(2 * time.Second)
		if dead(busy) {
			t.Error("the busy peer is dead after 3 s")
		}
		w.eventually("a peer that never answers is dead", 5*time.Second, func() bool { return dead(busy) })
	})
}
