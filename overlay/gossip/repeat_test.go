package gossip

import (
	"math/rand/v2"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// TestNewNodeCatchesUpDespiteLosses lets a node without rows meet their owner, and loses the first messages of one
// kind. No repair takes place.
func TestNewNodeCatchesUpDespiteLosses(t *testing.T) {
	greet := func(_, late *Speaker) []Out { return late.Greet("owner") }
	offerHead := func(owner, _ *Speaker) []Out {
		return []Out{{To: "late", Msg: Message{From: "owner", Heads: []OwnerHead{{Owner: "owner", Head: owner.Head("owner")}}}}}
	}
	for _, c := range []struct {
		kind   string
		meet   func(owner, late *Speaker) []Out
		isKind func(Message) bool
	}{
		{"greetings", greet, func(m Message) bool { return m.Root != 0 }},
		{"digests", greet, func(m Message) bool { return len(m.Buckets) > 0 }},
		{"lists of heads", greet, func(m Message) bool { return m.Complete != 0 }},
		{"pulls", offerHead, func(m Message) bool { return len(m.Pulls) > 0 }},
		{"batches", offerHead, func(m Message) bool { return len(m.Batches) > 0 }},
	} {
		for losses, wantsRows := range []bool{true, true, true, false} {
			all := peers(t, "owner", "late")
			all["owner"].put(t, "web", EndpointReady)
			rnd := rand.New(rand.NewPCG(1, 1))
			owner, late := NewSpeaker(all["owner"].Table, rnd), NewSpeaker(all["late"].Table, rnd)
			speakers := map[model.NodeID]*Speaker{"owner": owner, "late": late}
			lost := 0
			var send func([]Out)
			send = func(outs []Out) {
				for _, o := range outs {
					if c.isKind(o.Msg) && lost < losses {
						lost++
						continue
					}
					answers, err := speakers[o.To].Handle(o.Msg)
					if err != nil {
						t.Fatal(err)
					}
					send(answers)
				}
			}
			send(c.meet(owner, late))
			// Like a member, it stops the ticks when the speaker is quiet.
			for ticks := 0; !late.Quiet(); ticks++ {
				if ticks == 100 {
					t.Fatalf("after %d lost %s, the node never becomes quiet", losses, c.kind)
				}
				send(late.Tick())
			}
			if hasRows := late.Head("owner") == owner.Head("owner"); hasRows != wantsRows {
				t.Errorf("after %d lost %s, the node has the rows: %t", losses, c.kind, hasRows)
			}
		}
	}
}
