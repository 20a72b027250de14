package pathloop

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

func TestMeteredWaysAreCheckedSeldomUnlessUsedOrLost(t *testing.T) {
	home := pathmtu.Peer{Node: "home", OutboundOnly: true}
	public := pathmtu.Peer{Node: "public"}
	const rounds = 10 * restRounds
	for name, c := range map[string]struct {
		ways          ways
		checks, large int
	}{
		"to an idle home": {ways{peers: []pathmtu.Peer{home}}, 10, 0},
		"to a used home":  {ways{peers: []pathmtu.Peer{home}, used: []pathmtu.Peer{home}}, rounds, 0},
		"to a lost home": {
			ways{peers: []pathmtu.Peer{home}, lost: map[model.NodeID]int{"home": 1500}}, rounds, rounds,
		},
		"from an idle home": {ways{peers: []pathmtu.Peer{public}, selfMetered: true}, 10, 10},
		"from a busy home": {
			ways{peers: []pathmtu.Peer{public}, used: []pathmtu.Peer{public}, selfMetered: true}, rounds, rounds,
		},
		"between public nodes": {ways{peers: []pathmtu.Peer{public}}, rounds, rounds},
	} {
		c.ways.largest = 1500
		r := newRounds("self")
		checks, large := 0, 0
		for range rounds {
			for _, sizes := range r.next(c.ways) {
				checks++
				if sizes[len(sizes)-1] == 1500 {
					large++
				}
			}
		}
		if checks != c.checks || large != c.large {
			t.Errorf("%s: %d checks, %d with large packets; want %d and %d", name, checks, large, c.checks, c.large)
		}
	}
}
