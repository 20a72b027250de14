package pathloop

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

// fickle has paths that drop large packets in the first search, have no reply in the second, and so on.
type fickle struct {
	Prober
	asked atomic.Int64
}

func (f *fickle) Search(context.Context, Net, pathmtu.Peer, int) (int, error) {
	if f.asked.Add(1)%2 == 1 {
		return 1300, nil
	}
	return 0, pathmtu.ErrSilent
}

// A lower path MTU must be confirmed by a second search.
func TestPathsAreBelievedTwice(t *testing.T) {
	l := New(Config{Prober: &fickle{}})
	var table pathmtu.Table
	peers := []pathmtu.Peer{{Node: "n2"}, {Node: "n3"}}
	for _, p := range peers {
		table.Note(p, 1500, time.Now().Add(-pathmtu.CheckEvery))
	}
	l.probeDue(context.Background(), &table, Net{}, peers[:1])
	if got := table.MTU(peers); got != 1500 {
		t.Errorf("after a look that a second one did not bear out: %d", got)
	}
}
