package controlapi

import (
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func newCluster(t *testing.T) *behind {
	t.Helper()
	create := state.CreateCluster{Cluster: model.Cluster{ID: model.ClusterID(model.DeriveID("cluster")), Spec: model.DefaultClusterSpec()}}
	s, r, _ := state.Apply(state.New(), create, state.Meta{At: time.Unix(1000, 0)})
	if r.Err != nil {
		t.Fatal(r.Err)
	}
	s, _, _ = state.Apply(s, state.RaiseLevel{Level: version.FeatureLevel}, state.Meta{At: time.Unix(1000, 0)})
	return &behind{old: s, newest: s}
}

// TestDefaults shows that a service from a short request is the same as one of `service create`.
func TestDefaults(t *testing.T) {
	b := newCluster(t)
	spec := func(name string) model.ServiceSpec {
		v, _ := b.newest.ServiceByName(name)
		return v.Spec
	}
	_, err := New(b).CreateService(t.Context(), &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{
		Name: "short", Task: &pb.TaskSpec{Command: []string{"true"}, Health: &pb.HealthCheck{TcpPort: 80}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	want := model.DefaultServiceSpec()
	health := model.HealthCheck{TCPPort: 80}.WithDefaults()
	want.Name, want.Replicas, want.Task.Command, want.Task.Health = "short", 0, []string{"true"}, &health
	if got := spec("short"); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}

	_, err = New(b).CreateService(t.Context(), &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{
		Name: "zeros", Task: &pb.TaskSpec{Command: []string{"true"}, Restart: &pb.RestartPolicy{Delay: &durationpb.Duration{}}},
		Update: &pb.UpdateConfig{Monitor: &durationpb.Duration{}}, Rollback: &pb.UpdateConfig{Parallelism: 3},
	}})
	if err != nil {
		t.Fatal(err)
	}
	got := spec("zeros")
	if got.Task.Restart.Delay != 0 || got.Update != (model.UpdateConfig{}) || got.Rollback.Parallelism != 3 || got.Rollback.Monitor != want.Rollback.Monitor {
		t.Errorf("a zero that was given is lost, or a default: %+v", got)
	}
}

// TestOldClientKeepsZeros scales a service with zeros, as clients of older versions do: they omit zeros. Its tasks must
// not change.
func TestOldClientKeepsZeros(t *testing.T) {
	b := newCluster(t)
	was := model.ServiceSpec{Name: "web", Task: model.TaskSpec{Command: []string{"true"}, Health: &model.HealthCheck{TCPPort: 80}}}
	v := model.Service{ID: model.ServiceID(model.DeriveID("web")), Spec: was}
	if _, err := b.Propose(t.Context(), "", state.CreateService{Service: v}); err != nil {
		t.Fatal(err)
	}
	m := wire.ServiceSpecToProto(was)
	m.Replicas, m.Task.Restart.Delay, m.Update.Monitor, m.Rollback.Monitor = 2, nil, nil, nil
	if _, err := New(b).UpdateService(t.Context(), &pb.UpdateServiceRequest{Ref: "web", Spec: m}); err != nil {
		t.Fatal(err)
	}
	was.Replicas = 2
	if now, _ := b.newest.Service(v.ID); !reflect.DeepEqual(now.Spec, was) {
		t.Errorf("got  %+v\nwant %+v", now.Spec, was)
	}
}
