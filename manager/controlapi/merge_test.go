package controlapi

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// populate sets all fields of a message, and of the messages in it.
func populate(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		one := func(f protoreflect.FieldDescriptor, new func() protoreflect.Value) protoreflect.Value {
			switch f.Kind() {
			case protoreflect.MessageKind:
				v := new()
				populate(v.Message())
				return v
			case protoreflect.StringKind:
				return protoreflect.ValueOfString(string(f.Name()))
			case protoreflect.BytesKind:
				return protoreflect.ValueOfBytes([]byte{1, 2, 3, 4})
			case protoreflect.BoolKind:
				return protoreflect.ValueOfBool(true)
			case protoreflect.EnumKind:
				return protoreflect.ValueOfEnum(1)
			case protoreflect.DoubleKind:
				return protoreflect.ValueOfFloat64(0.5)
			case protoreflect.Int32Kind:
				return protoreflect.ValueOfInt32(7)
			case protoreflect.Int64Kind:
				return protoreflect.ValueOfInt64(7)
			case protoreflect.Uint32Kind:
				return protoreflect.ValueOfUint32(7)
			}
			return protoreflect.ValueOfUint64(7)
		}
		switch {
		case f.IsList():
			list := m.Mutable(f).List()
			list.Append(one(f, list.NewElement))
		case f.IsMap():
			entries := m.Mutable(f).Map()
			entries.Set(protoreflect.ValueOfString("key").MapKey(), one(f.MapValue(), entries.NewValue))
		default:
			m.Set(f, one(f, func() protoreflect.Value { return m.NewField(f) }))
		}
	}
}

func mask(paths ...string) *fieldmaskpb.FieldMask { return &fieldmaskpb.FieldMask{Paths: paths} }

func TestUpdateMask(t *testing.T) {
	b := newCluster(t)
	s := New(b)
	created, err := s.CreateService(t.Context(), &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{
		Name: "web", Replicas: 3, Labels: map[string]string{"a": "b"}, Task: &pb.TaskSpec{Command: []string{"true"}, User: "nobody", Health: &pb.HealthCheck{TcpPort: 80}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	update := func(spec *pb.ServiceSpec, m *fieldmaskpb.FieldMask) *pb.ServiceSpec {
		t.Helper()
		v, err := s.UpdateService(t.Context(), &pb.UpdateServiceRequest{Ref: "web", Spec: spec, UpdateMask: m})
		if err != nil {
			t.Fatal(err)
		}
		return v.GetSpec()
	}
	want := created.GetSpec()
	same := func(what string, got *pb.ServiceSpec) {
		t.Helper()
		if !proto.Equal(got, want) {
			t.Errorf("%s\ngot  %v\nwant %v", what, got, want)
		}
	}
	want.Replicas = 0
	same("zero replicas", update(nil, mask("replicas")))
	want.Task.Env = []string{"A=b"}
	same("a field of a message", update(&pb.ServiceSpec{Replicas: 7, Task: &pb.TaskSpec{Env: []string{"A=b"}}}, mask("task.env")))
	want.Task.Health.TcpPort = 81
	same("a field of an optional message", update(&pb.ServiceSpec{Task: &pb.TaskSpec{Health: &pb.HealthCheck{TcpPort: 81}}}, mask("task.health.tcp_port")))
	want.Update.Parallelism = 0
	want.Task.User, want.Labels = "", nil
	same("cleared fields", update(&pb.ServiceSpec{Update: &pb.UpdateConfig{}}, mask("task.user", "labels", "update.parallelism")))
	want.Update.Parallelism = 1
	same("a default", update(nil, mask("update")))
	for _, whole := range []*fieldmaskpb.FieldMask{nil, mask("*")} {
		want.Task.Mounts = []*pb.Mount{{Type: pb.MountType_MOUNT_TYPE_TMPFS, Target: "/tmp"}}
		same("the whole spec", update(want, whole))
		want.Task.Mounts = nil
		same("the whole spec without its mount", update(want, whole))
	}

	before := b.newest
	for _, path := range []string{"nothing", "task.nothing", "labels.a", "ports.target", "replicas.x", "", "*.a"} {
		_, err := s.UpdateService(t.Context(), &pb.UpdateServiceRequest{Ref: "web", UpdateMask: mask("replicas", path)})
		if msg := status.Convert(err).Message(); status.Code(err) != codes.InvalidArgument || !strings.Contains(msg, `"`+path+`" is not a field of ServiceSpec`) || strings.Contains(msg, "\n") {
			t.Errorf("%q: %v", path, err)
		}
	}
	if b.newest != before {
		t.Error("a refused update has changed something")
	}
}

// TestChangedFields shows that the mask of a change leads from one spec to the other.
func TestChangedFields(t *testing.T) {
	full := &pb.ServiceSpec{}
	populate(full.ProtoReflect())
	next := proto.CloneOf(full)
	next.Replicas, next.Task.User, next.Task.Health, next.Ports = 0, "", nil, nil
	next.Task.Restart.Delay.Seconds = 0
	m := wire.ChangedFields(full, next)
	if want := []string{"replicas", "task.restart.delay", "task.health", "task.user", "ports"}; !slices.Equal(m.GetPaths(), want) {
		t.Errorf("got %v, want %v", m.GetPaths(), want)
	}
	if got, err := merge(full, next, m); err != nil || !proto.Equal(got, next) {
		t.Errorf("%v\ngot  %v\nwant %v", err, got, next)
	}
}

// TestUpdateNodeKeepsRole shows that a node keeps its role if the request has none.
func TestUpdateNodeKeepsRole(t *testing.T) {
	b := newCluster(t)
	id := model.NodeID(model.DeriveID("m"))
	if _, err := b.Propose(t.Context(), "", state.CreateNode{Node: model.Node{ID: id, Spec: model.NodeSpec{Role: model.RoleManager}}}); err != nil {
		t.Fatal(err)
	}
	n, err := New(b).UpdateNode(t.Context(), &pb.UpdateNodeRequest{Ref: string(id), Spec: &pb.NodeSpec{Name: "m1"}})
	if err != nil || n.GetSpec().GetRole() != pb.Role_ROLE_MANAGER || n.GetSpec().GetName() != "m1" {
		t.Errorf("%v, %v", n.GetSpec(), err)
	}
}
