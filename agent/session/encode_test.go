package session

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func TestEncoderGivesTheSameAsOneMessage(t *testing.T) {
	decode := func(b []byte, err error) model.AssignmentSet {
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
	r, set := rand.New(rand.NewPCG(1, 2)), model.EmptyAssignmentSet()
	var e encoder
	for step := range uint64(100) {
		d := wire.Delta{Set: model.EmptyAssignmentSet()}
		id, meta := fmt.Sprint(r.IntN(4)), model.Meta{Updated: step}
		d.Set.Revision, d.Set.Self, d.Set.Cluster.Epoch = step, "self", step
		switch r.IntN(7) {
		case 0:
			d.Set.Nodes[model.NodeID(id)] = model.Node{ID: model.NodeID(id), Meta: meta}
		case 1:
			d.Set.Networks[model.NetworkID(id)] = model.Network{ID: model.NetworkID(id), Meta: meta}
		case 2:
			d.Set.Services[model.ServiceID(id)] = model.Service{ID: model.ServiceID(id), Meta: meta}
		case 3:
			ep := model.Endpoint{ID: model.EndpointID(id), Meta: meta}
			d.Set.Endpoints[ep.ID] = model.PeerEndpoint{Endpoint: ep}
		case 4:
			d.Set.Tasks[model.TaskID(id)] = model.Task{ID: model.TaskID(id), Meta: meta}
		case 5:
			d.Set.Secrets[model.SecretID(id)] = model.Secret{ID: model.SecretID(id), Meta: meta}
		default:
			d.RemovedTasks = []model.TaskID{model.TaskID(id)}
		}
		set = d.Apply(set)
		got, want := decode(e.encode(set)), decode(proto.Marshal(wire.AssignmentSetToProto(set)))
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: got %+v, want %+v", step, got, want)
		}
	}
}
