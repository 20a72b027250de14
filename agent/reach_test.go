package agent

import (
	"fmt"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/gossip"
	"github.com/swarmnet/swarmnet/pathmtu"
)

func TestQuietNodesCheckAllPeersInTurn(t *testing.T) {
	for _, count := range []int{9, 16, 100, 1001} {
		var peers []pathmtu.Peer
		for i := range count {
			peers = append(peers, pathmtu.Peer{Node: swarmnet.NodeID(fmt.Sprint(i))})
		}
		seen := map[swarmnet.NodeID]int{}
		rounds := count/quietPeers + 1
		for round := range rounds {
			few := fewOf(peers, round, func(n swarmnet.NodeID) bool { return n == "5" })
			if len(few) > quietPeers+1 {
				t.Errorf("%d of %d peers in one round", len(few), count)
			}
			for _, p := range few {
				seen[p.Node]++
			}
		}
		if len(seen) != count || seen["5"] != rounds {
			t.Errorf("%d peers, %d checked, the lost one in %d of %d rounds", count, len(seen), seen["5"], rounds)
		}
	}
}

// A path that loses only a band of sizes is found, and stays avoided while the band is lost.
func TestLostSizesAreFoundAndRepeated(t *testing.T) {
	way := gossip.Way{Node: "n2"}
	for least := smallestCheck; least < 1400; least += 37 {
		r := reach{largest: map[bool]int{false: 1500}}
		for round := range 40 {
			_, before := r.losses()[way]
			passes := func(size int) bool { return size < least || size > least+100 }
			r.note(way, slices.DeleteFunc(r.sizes(way, round), passes), false)
			if _, now := r.losses()[way]; !now && (before || round >= 20) {
				t.Fatalf("a loss of %d to %d octets is not known in round %d", least, least+100, round)
			}
		}
	}
}
