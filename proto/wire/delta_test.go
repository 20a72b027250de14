package wire

import (
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
)

// small returns a random set from few ids and few contents, so that two such sets overlap.
func small(t *rapid.T) model.AssignmentSet {
	a := model.EmptyAssignmentSet()
	a.Revision = rapid.Uint64Max(9).Draw(t, "revision")
	a.Self = "self"
	a.Cluster.Epoch = rapid.Uint64Max(1).Draw(t, "epoch")
	pick := func(what string) map[string]int {
		return rapid.MapOfN(rapid.SampledFrom([]string{"a", "b", "c"}), rapid.IntRange(0, 2), 0, 3).Draw(t, what)
	}
	for k, v := range pick("nodes") {
		a.Nodes[model.NodeID(k)] = model.Node{ID: model.NodeID(k), Index: uint16(v)}
	}
	for k, v := range pick("networks") {
		a.Networks[model.NetworkID(k)] = model.Network{ID: model.NetworkID(k), VNI: model.VNI(v)}
	}
	for k, v := range pick("services") {
		a.Services[model.ServiceID(k)] = model.Service{ID: model.ServiceID(k), SpecVersion: uint64(v)}
	}
	for k, v := range pick("endpoints") {
		e := model.PeerEndpoint{Slot: uint32(v)}
		e.ID = model.EndpointID(k)
		a.Endpoints[e.ID] = e
	}
	for k, v := range pick("tasks") {
		a.Tasks[model.TaskID(k)] = model.Task{ID: model.TaskID(k), Slot: uint32(v)}
	}
	return a
}

func TestDeltaLeadsToTheNewSet(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		old, new := small(t), small(t)
		before := fmt.Sprint(old)
		d, changed := DeltaOf(old, new)
		if d.From != old.Revision {
			t.Fatalf("the delta is from %d, the old set is of %d", d.From, old.Revision)
		}
		if got := d.Apply(old); !reflect.DeepEqual(got, new) {
			t.Fatalf("got  %+v\nwant %+v", got, new)
		}
		if fmt.Sprint(old) != before {
			t.Fatal("the old set has changed")
		}
		// The delta must have the same effect after encoding and decoding.
		back, err := DeltaFromProto(DeltaToProto(d))
		if err != nil {
			t.Fatal(err)
		}
		if got := back.Apply(old); !reflect.DeepEqual(got, new) {
			t.Fatalf("over the wire: got  %+v\nwant %+v", got, new)
		}
		old.Revision = new.Revision
		if changed == reflect.DeepEqual(old, new) {
			t.Fatalf("changed is %t for %+v", changed, d)
		}
	})
}
