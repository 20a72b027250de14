package member

import (
	"bytes"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

func numbered(ids ...byte) (keys []model.GossipKey) {
	for _, id := range ids {
		keys = append(keys, model.GossipKey{ID: uint32(id), Key: bytes.Repeat([]byte{id}, 32)})
	}
	return keys
}

// installedKeys returns the keys that memberlist accepts. The first one encrypts.
func (m *Member) installedKeys() [][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.keyring.GetKeys()
}

// Nodes 0 and 1 follow the managers. Node 2 reaches none, so it does not know that node 3 is removed.
func TestKeysReachMembersWithoutManagersButNoRemovedNode(t *testing.T) {
	virtually(t, 4, func(t *testing.T, w *world) {
		stale := w.settings(1, key1)
		for i := range 4 {
			w.up(i, stale)
		}
		w.eventually("all are members", 10*time.Second, w.whole)
		for _, ids := range [][]byte{{1, 2}, {2, 1, 3}, {3, 2}, {3}, {3, 4}, {4, 3}, {4}, {4}} {
			s := w.settings(1, numbered(ids...)...)
			s.Peers = w.infos[:3]
			for i, s := range []Settings{s, s, stale} {
				if err := w.nodes[i].Configure(s); err != nil {
					t.Fatal(err)
				}
			}
			for range 250 {
				time.Sleep(10 * time.Millisecond)
				for i := range 3 {
					if next := w.infos[(i+1)%3].NodeID; w.nodes[i].View().Nodes[next] != gossip.Alive {
						t.Fatalf("keys %v: node %d has lost %s", ids, i, next)
					}
				}
			}
		}
		if key := w.nodes[3].installedKeys()[0]; key[0] != 1 {
			t.Errorf("the removed node has got key %d", key[0])
		}
		w.kill(3)
		w.kill(2)
		time.Sleep(3 * time.Minute) // memberlist forgets it
		w.up(2, stale).SetEndpoint("net", "back", gossip.EndpointReady)
		w.eventually("a node that was off is heard", 10*time.Second, w.rowIs("back", gossip.EndpointReady))
	})
}

func TestKeysOfAStrangerAtAPeersAddressAreNotTaken(t *testing.T) {
	virtually(t, 3, func(t *testing.T, w *world) {
		w.keys[1] = w.keys[2]
		w.infos = w.infos[:2]
		w.up(0, w.settings(1, key1))
		w.up(1, w.settings(1, key2))
		time.Sleep(10 * time.Second)
		if !bytes.Equal(w.nodes[0].installedKeys()[0], key1.Key) {
			t.Error("node 0 has taken the key")
		}
	})
}

// A node that loses its manager between two steps can read all messages, so none makes it fetch the keys.
func TestANodeFinishesAReplacementWithoutAManager(t *testing.T) {
	steps := [][]model.GossipKey{{key1, key2}, {key2, key1}, {key2}}
	for last := range 2 {
		virtually(t, 3, func(t *testing.T, w *world) {
			for i := range 3 {
				w.up(i, w.settings(1, key1))
			}
			w.eventually("all are alive", 10*time.Second, w.whole)
			for step, keys := range steps {
				for i, n := range w.nodes {
					if i == 2 && step > last {
						continue
					}
					if err := n.Configure(w.settings(1, keys...)); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(2500 * time.Millisecond)
			}
			for range 100 {
				time.Sleep(100 * time.Millisecond)
				if !w.whole() {
					t.Fatalf("after step %d, a member is lost", last+1)
				}
			}
			if keys := w.nodes[2].installedKeys(); len(keys) != 1 || !bytes.Equal(keys[0], key2.Key) {
				t.Errorf("after step %d, the node stays with %d keys", last+1, len(keys))
			}
		})
	}
}

// Only node 0 keeps its manager, so most peers have no newer keys to give. The choice of peers is random.
func TestSeveralNodesFinishAReplacementWithoutAManager(t *testing.T) {
	for range 5 {
		virtually(t, 4, func(t *testing.T, w *world) {
			for i := range 4 {
				w.up(i, w.settings(1, key1))
			}
			w.eventually("all are alive", 10*time.Second, w.whole)
			configure := func(n *running, keys ...model.GossipKey) {
				if err := n.Configure(w.settings(1, keys...)); err != nil {
					t.Fatal(err)
				}
			}
			for _, n := range w.nodes {
				configure(n, key1, key2)
			}
			time.Sleep(2500 * time.Millisecond)
			configure(w.nodes[0], key2, key1)
			time.Sleep(2500 * time.Millisecond)
			for i, n := range w.nodes {
				if !bytes.Equal(n.installedKeys()[0], key2.Key) {
					t.Fatalf("node %d still encrypts with the key that node 0 is about to drop", i)
				}
			}
		})
	}
}

// The refutation of an accusation can get lost while the keys differ, and memberlist then calls a healthy node dead.
func TestAPeerThatAnswersOutlivesAnAccusationDuringAReplacement(t *testing.T) {
	virtually(t, 3, func(t *testing.T, w *world) {
		for i := range 3 {
			w.up(i, w.settings(1, key1))
		}
		w.eventually("all are alive", 10*time.Second, w.whole)
		judge := w.nodes[0]
		if err := judge.Configure(w.settings(1, key1, key2)); err != nil {
			t.Fatal(err)
		}
		w.kill(2)
		for _, accused := range w.infos[1:] {
			judge.noteMember(new(listedNode(accused)), false)
		}
		w.eventually("the silent node is dead", time.Second, func() bool {
			if judge.View().Nodes["node1"] != gossip.Alive {
				t.Fatal("the node that answers is dead")
			}
			return judge.View().Nodes["node2"] == gossip.Dead
		})
	})
}
