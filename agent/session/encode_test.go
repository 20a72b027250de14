package session

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func TestEncoderGivesTheSameAsOneMessage(t *testing.T) {
	decode := func(b []byte, err error) swarmnet.AssignmentSet {
		var m pb.Assignments
		if err == nil {
			err = proto.Unmarshal(b, &m)
		}
		set, err2 := wire.AssignmentSetFromProto(&m)
		if err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		return set
	}
	r, set := rand.New(rand.NewPCG(1, 2)), swarmnet.EmptyAssignmentSet()
	var e encoder
	for step := range uint64(100) {
		d := wire.Delta{Set: swarmnet.EmptyAssignmentSet()}
		id, meta := fmt.Sprint(r.IntN(4)), swarmnet.Meta{Updated: step}
		d.Set.Revision, d.Set.Self, d.Set.Cluster.Epoch = step, "self", step
		switch r.IntN(7) {
		case 0:
			d.Set.Nodes[swarmnet.NodeID(id)] = swarmnet.Node{ID: swarmnet.NodeID(id), Meta: meta}
		case 1:
			d.Set.Networks[swarmnet.NetworkID(id)] = swarmnet.Network{ID: swarmnet.NetworkID(id), Meta: meta}
		case 2:
			d.Set.Services[swarmnet.ServiceID(id)] = swarmnet.Service{ID: swarmnet.ServiceID(id), Meta: meta}
		case 3:
			ep := swarmnet.Endpoint{ID: swarmnet.EndpointID(id), Meta: meta}
			d.Set.Endpoints[ep.ID] = swarmnet.PeerEndpoint{Endpoint: ep}
		case 4:
			d.Set.Tasks[swarmnet.TaskID(id)] = swarmnet.Task{ID: swarmnet.TaskID(id), Meta: meta}
		case 5:
			d.Set.Secrets[swarmnet.SecretID(id)] = swarmnet.Secret{ID: swarmnet.SecretID(id), Meta: meta}
		default:
			d.RemovedTasks = []swarmnet.TaskID{swarmnet.TaskID(id)}
		}
		set = d.Apply(set)
		got, want := decode(e.encode(set)), decode(proto.Marshal(wire.AssignmentSetToProto(set)))
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: got %+v, want %+v", step, got, want)
		}
	}
}
