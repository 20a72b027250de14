package member

import (
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/overlay/gossip"
)

func TestAFarPeerIsNoMemberButGossips(t *testing.T) {
	const far = 3
	virtually(t, far+1, func(t *testing.T, w *world) {
		up := func(i int, epoch uint64) {
			s := w.settings(epoch, key1)
			s.Peers = slices.Clone(s.Peers)
			for j := range s.Peers {
				s.Peers[j].Far = i != j && (i == far || j == far)
			}
			w.up(i, s)
		}
		for i := range w.nodes {
			up(i, 1)
		}
		w.eventually("all are alive", 15*time.Second, w.whole)
		w.nodes[far].SetEndpoint("net", "there", gossip.EndpointReady)
		w.nodes[0].SetEndpoint("net", "here", gossip.EndpointReady)
		w.eventually("its row is everywhere", 10*time.Second, w.rowIs("there", gossip.EndpointReady))
		w.eventually("it has our row", 10*time.Second, w.rowIs("here", gossip.EndpointReady))
		for range 120 {
			time.Sleep(time.Second)
			if !w.whole() {
				t.Fatal("a peer that answers is dead")
			}
		}
		if near, own := w.nodes[0].list.NumMembers(), w.nodes[far].list.NumMembers(); near != far || own != 1 {
			t.Errorf("memberlist has %d members on a near node, and %d on the far one", near, own)
		}
		w.kill(far)
		w.eventually("the silent peer is dead", time.Minute, func() bool {
			return w.nodes[0].View().Nodes[w.infos[far].NodeID] == gossip.Dead
		})
		up(far, 2)
		w.eventually("it is back", 10*time.Second, w.whole)
	})
}
