package member

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/overlay/gossip"
)

func TestIslandsFindEachOtherAgain(t *testing.T) { virtually(t, 5, islandsFindEachOtherAgain) }

func islandsFindEachOtherAgain(t *testing.T, w *world) {
	left := map[string]bool{w.infos[0].GossipAddr.String(): true, w.infos[1].GossipAddr.String(): true}
	for i := range 5 {
		w.up(i, w.settings(1, key1))
	}
	w.eventually("all are alive", 10*time.Second, w.whole)

	w.net.cut(func(from, to string) bool { return left[from] != left[to] })
	w.nodes[0].SetEndpoint("net", "left", gossip.EndpointReady)
	w.nodes[4].SetEndpoint("net", "right", gossip.EndpointReady)
	took := w.eventually("each side takes the other for dead", 15*time.Second, func() bool {
		return w.all(func(i int, v gossip.View) bool {
			for j := range w.nodes {
				want := gossip.Alive
				if (i < 2) != (j < 2) {
					want = gossip.Dead
				}
				if v.Nodes[w.infos[j].NodeID] != want {
					return false
				}
			}
			return true
		})
	})
	t.Log("cut known after", took)
	if v := w.nodes[4].View(); v.Endpoints["left"].State != gossip.EndpointUnknown {
		t.Fatal("a row crossed the cut: it does not cut")
	}

	w.net.cut(nil)
	took = w.eventually("all are alive again", 10*time.Second, w.whole)
	took += w.eventually("the left row is everywhere", 5*time.Second, w.rowIs("left", gossip.EndpointReady))
	took += w.eventually("the right row is everywhere", 5*time.Second, w.rowIs("right", gossip.EndpointReady))
	t.Log("healed after", took)
	if took > 5*time.Second {
		t.Errorf("healing took %v: at most 5 s is wanted, 3 s is the aim", took)
	}
}
