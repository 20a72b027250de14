package member

import (
	"math"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

func TestPacketsFitAndKeepOwnersTogether(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := func(i int) model.NodeID { return model.NodeID(strings.Repeat("n", 25+i)) }
		m := gossip.Message{From: name(0)}
		for i := range rapid.IntRange(0, 20).Draw(t, "owners") {
			for _, size := range rapid.SliceOfN(rapid.IntRange(50, 600), 1, 3).Draw(t, "batches") {
				m.Batches = append(m.Batches, &gossip.Signed{
					Payload: make([]byte, size), Signature: make([]byte, 64), Batch: gossip.Batch{Owner: name(i)},
				})
			}
		}
		const most = math.MaxUint64
		longest := gossip.Head{Version: gossip.Version{Epoch: most, Start: most}, Seq: most}
		for i := range rapid.IntRange(0, 30).Draw(t, "heads") {
			m.Heads = append(m.Heads, gossip.OwnerHead{Owner: name(i), Head: longest})
		}
		m.Pulls, m.PageSize = m.Heads, 256<<10
		parts, items, partOf := packets(m), 0, map[model.NodeID]int{}
		for i, p := range parts {
			raw, err := p.Encode()
			if err != nil || len(raw) > maxPacket && (i < len(parts)-1 || len(p.Heads)+len(p.Pulls) > 0) {
				t.Fatalf("part %d of %d has %d octets: %v", i, len(parts), len(raw), err)
			}
			if len(p.Pulls) > 0 && p.PageSize != m.PageSize {
				t.Fatalf("part %d has pulls without their page size", i)
			}
			items += len(p.Batches) + len(p.Heads) + len(p.Pulls)
			for _, b := range p.Batches {
				if was, ok := partOf[b.Batch.Owner]; ok && was != i {
					t.Fatalf("the parts %d and %d have batches of one owner", was, i)
				}
				partOf[b.Batch.Owner] = i
			}
		}
		if want := len(m.Batches) + 2*len(m.Heads); items != want {
			t.Fatalf("the parts have %d of %d items", items, want)
		}
	})
}
