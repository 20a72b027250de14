package gossip

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// wireSize estimates the octets of a message, with ids and signatures of the real length.
func wireSize(m Message) int {
	size := 60*(len(m.Heads)+len(m.Pulls)) + 8*len(m.Buckets)
	for _, b := range m.Batches {
		size += 130 + 70*len(b.Batch.Changes)
	}
	return size
}

// spread changes a row on each of the first owners nodes, several times with a pause, beginning at random within a
// period. It returns the delays until the other nodes had each change, in order, and the octets that were sent.
func spread(s *sim, owners, times int, pause, period time.Duration) (delays []time.Duration, octets int) {
	const oneWay, mostByUDP = 30 * time.Millisecond, 32 << 10
	s.transit = func(m Message) time.Duration {
		size := wireSize(m)
		octets += size
		if size > mostByUDP {
			return 3 * oneWay
		}
		return oneWay
	}
	changedAt, first, had := make([][]time.Duration, owners), make([]uint64, owners), make([]int, len(s.nodes)*owners)
	for i, nd := range s.nodes[:owners] {
		first[i] = nd.sp.Head(nd.id).Seq
		began := time.Duration(s.rnd.Int64N(int64(period)))
		for n := range times {
			s.after(began+time.Duration(n)*pause, func() {
				k := EndpointKey("net", model.EndpointID(fmt.Sprint(nd.id, s.now)))
				if err := nd.sp.Put(k, EncodeEndpoint(EndpointReady)); err != nil {
					panic(err)
				}
				changedAt[i] = append(changedAt[i], s.now)
				s.send(nd, nd.sp.Publish())
			})
		}
	}
	s.handled = func(to *simNode, m Message) {
		row := had[s.index[to.id]*owners:]
		for _, b := range m.Batches {
			o := s.index[b.Batch.Owner]
			if o < owners && b.Batch.Owner != to.id && b.Batch.To > first[o]+uint64(row[o]) {
				for ; first[o]+uint64(row[o]) < to.sp.Head(b.Batch.Owner).Seq; row[o]++ {
					delays = append(delays, s.now-changedAt[o][row[o]])
				}
			}
		}
	}
	s.run(period + time.Duration(times)*pause + 12*time.Second)
	slices.Sort(delays)
	return delays, octets
}

func changesSpreadWithinASecond(t *testing.T, nodes int) {
	s := newSim(1, nodes)
	s.run(12 * time.Second)
	s.drop = 0.01
	for _, c := range []struct {
		name          string
		owners, times int
		pause, period time.Duration
	}{
		{"single changes", 5, 1, 0, 10 * time.Second},
		{"a rollout", nodes / 10, 3, 50 * time.Millisecond, 3 * time.Second},
		{"all nodes at once", nodes, 2, 150 * time.Millisecond, 100 * time.Millisecond},
	} {
		delays, octets := spread(s, c.owners, c.times, c.pause, c.period)
		if want := c.owners * c.times * (nodes - 1); len(delays) != want {
			t.Fatalf("%s: %d of %d changes have arrived", c.name, len(delays), want)
		}
		most, each := delays[len(delays)*99/100], octets/len(delays)
		t.Logf("%s: half within %v, 99 %% within %v, all within %v; %d octets for each change and node",
			c.name, delays[len(delays)/2], most, delays[len(delays)-1], each)
		if most > time.Second || each > 2500 {
			t.Errorf("%s: too slow or too costly", c.name)
		}
	}
}

func TestChangesSpreadWithinASecond(t *testing.T) { changesSpreadWithinASecond(t, 100) }

func TestThousandNodes(t *testing.T) {
	if testenv.Quick() {
		t.Skip("long: -short leaves it out")
	}
	changesSpreadWithinASecond(t, 1000)
}
