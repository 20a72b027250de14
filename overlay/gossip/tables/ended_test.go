package tables

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

type stateRows map[model.EndpointID]gossip.EndpointState

func (r stateRows) SetEndpoint(_ model.NetworkID, id model.EndpointID, s gossip.EndpointState) {
	r[id] = s
}

func (r stateRows) DeleteEndpoint(_ model.NetworkID, id model.EndpointID) { delete(r, id) }

func TestEndedRowStaysForAWhile(t *testing.T) {
	rows := stateRows{}
	own := OwnEndpoints{Rows: rows}
	own.End(began, "app", "task")
	own.End(began, "app", "container")
	own.Set("app", "container", gossip.EndpointReady) // it starts again
	own.Expire(began.Add(KeepEndedFor - time.Second))
	if rows["task"] != gossip.EndpointDraining {
		t.Errorf("too early, the rows are %v", rows)
	}
	own.Expire(began.Add(KeepEndedFor))
	if len(rows) != 1 || rows["container"] != gossip.EndpointReady {
		t.Errorf("in the end, the rows are %v", rows)
	}
}

func TestDeletedRowOfAnEndedTaskIsRemembered(t *testing.T) {
	var ended EndedPeers
	stale := assigned(1)
	for i, step := range []struct {
		row    gossip.EndpointState
		usable bool
	}{
		{gossip.EndpointReady, true},
		{gossip.EndpointUnknown, true}, // the owner's daemon restarts
		{gossip.EndpointDraining, false},
		{gossip.EndpointUnknown, false},
		{gossip.EndpointUnknown, false},
		{gossip.EndpointReady, true}, // a container starts again
	} {
		view := gossip.View{Endpoints: map[model.EndpointID]gossip.EndpointRow{}}
		if step.row != gossip.EndpointUnknown {
			view.Endpoints["web.2"] = gossip.EndpointRow{Network: "app", Owner: "peer", State: step.row}
		}
		marked := ended.Mark(stale, view)
		if got := len(gossip.Usable(marked, view, []model.PeerEndpoint{marked.Endpoints["web.2"]})) > 0; got != step.usable {
			t.Errorf("step %d: usable is %t", i, got)
		}
	}
}
