package raftnode

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

// reserve reserves the next place of node 1 while an entry is on its way, and then lets each node propose.
func reserve(ctx context.Context, t *testing.T) (*group, *[16]byte) {
	g := newGroup(t)
	g.grow(3)
	g.holds = func(parcel) bool { return true }
	g.propose(1, "earlier")
	g.stabilize()

	reserved := make(chan *[16]byte, 1)
	go func() {
		id, err := g.nodes[1].node.Reserve(ctx)
		if err != nil {
			t.Error(err)
		}
		reserved <- id
	}()
	synctest.Wait()
	if len(reserved) > 0 {
		t.Fatal("Reserve has returned before the log was applied")
	}
	g.holds, g.net, g.held = nil, g.held, nil
	g.propose(1, "local")
	g.propose(2, "forwarded")
	g.stabilize()
	g.wantLast(t, "earlier")
	return g, <-reserved
}

func (g *group) wantLast(t *testing.T, want ...string) {
	t.Helper()
	items := g.nodes[3].state.Items
	if !slices.Equal(items[max(0, len(items)-len(want)):], want) {
		t.Fatalf("the log has %q, and should end with %q", items, want)
	}
}

func TestReservedProposalComesNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id := reserve(t.Context(), t)
		p := newProposal([]byte("reserved"))
		p.setID(*id)
		if err := g.nodes[1].node.submit(p); err != nil {
			t.Fatal(err)
		}
		g.stabilize()
		g.wantLast(t, "earlier", "reserved", "forwarded", "local")
	})
}

func TestReservationEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		g, _ := reserve(ctx, t)
		cancel()
		synctest.Wait()
		g.stabilize()
		g.wantLast(t, "earlier", "forwarded", "local")
	})
}

func TestReservationEndsWithTheLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := reserve(t.Context(), t)
		_ = g.nodes[1].node.with(func(c *core) error {
			c.raw.TransferLeader(2)
			return nil
		})
		g.stabilize()
		if items := g.nodes[3].state.Items; !slices.Contains(items, "local") || !slices.Contains(items, "forwarded") {
			t.Errorf("the log has %q", items)
		}
	})
}
