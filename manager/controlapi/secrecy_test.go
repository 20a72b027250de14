package controlapi

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/secrettest"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// TestObjectsOfEventsHaveNoWholeSecret also shows that they keep variables and arguments, which only the role
// read-only lacks.
func TestObjectsOfEventsHaveNoWholeSecret(t *testing.T) {
	for _, c := range secrettest.Cases((&pb.Event{}).ProtoReflect().Descriptor()) {
		setObject(c.Message.(*pb.Event), state.New()) // the event has no kind, so its object stays
		if secrettest.Shows(fmt.Sprint(c.Message)) != (c.Secrecy != pb.Secrecy_SECRECY_WHOLE) {
			t.Errorf("%s: the event is %v", c.Path, c.Message)
		}
	}
}

func TestRedactedClusterHasNoSecret(t *testing.T) {
	for _, c := range secrettest.Cases((&pb.Cluster{}).ProtoReflect().Descriptor()) {
		v, err := wire.ClusterFromProto(c.Message.(*pb.Cluster))
		if err != nil || secrettest.Shows(fmt.Sprint(wire.RedactedClusterToProto(v))) {
			t.Errorf("%s: %v, or wire.RedactedClusterToProto keeps it", c.Path, err)
		}
	}
}
