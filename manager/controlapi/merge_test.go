package controlapi

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// oldClient is a program with older descriptors. It loses the fields that it does not know.
type oldClient struct {
	find func(protoreflect.FullName) protoreflect.MessageDescriptor
}

// newOldClient returns a client with the descriptors of the latest release. It lacks the named fields, and those with
// a feature level.
func newOldClient(t *testing.T, without ...protoreflect.FullName) oldClient {
	t.Helper()
	data, err := os.ReadFile("../../proto/baseline.binpb")
	if err != nil {
		t.Fatal(err)
	}
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(data, &set); err != nil {
		t.Fatal(err)
	}
	for _, file := range set.GetFile() {
		for _, m := range file.GetMessageType() {
			m.Field = slices.DeleteFunc(m.GetField(), func(f *descriptorpb.FieldDescriptorProto) bool {
				name := protoreflect.FullName(file.GetPackage() + "." + m.GetName() + "." + f.GetName())
				hasLevel := proto.HasExtension(f.GetOptions(), pb.E_Level)
				return slices.Contains(without, name) || hasLevel && f.OneofIndex == nil // a oneof must not be empty
			})
		}
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		t.Fatal(err)
	}
	return oldClient{find: func(name protoreflect.FullName) protoreflect.MessageDescriptor {
		d, err := files.FindDescriptorByName(name)
		if err != nil {
			t.Fatal(err)
		}
		return d.(protoreflect.MessageDescriptor)
	}}
}

// edit returns what the client sends after it has read m and changed one of its fields.
func (c oldClient) edit(t *testing.T, m proto.Message, field protoreflect.Name, v protoreflect.Value) proto.Message {
	t.Helper()
	data, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	known := dynamicpb.NewMessage(c.find(m.ProtoReflect().Descriptor().FullName()))
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, known); err != nil {
		t.Fatal(err)
	}
	if field != "" {
		known.Set(known.Descriptor().Fields().ByName(field), v)
	}
	if data, err = proto.Marshal(known); err != nil {
		t.Fatal(err)
	}
	sent := m.ProtoReflect().New().Interface()
	if err := proto.Unmarshal(data, sent); err != nil {
		t.Fatal(err)
	}
	return sent
}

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

// TestOldClientLosesNothing sends every spec back as older clients do. The second one knows less than the first version,
// so that there are always fields that a client does not know.
func TestOldClientLosesNothing(t *testing.T) {
	unknown := []protoreflect.FullName{
		"swarmnet.v1.TaskSpec.user", "swarmnet.v1.TaskSpec.health", "swarmnet.v1.PortSpec.host_ip", "swarmnet.v1.NetworkAttachment.aliases",
		"swarmnet.v1.NodeSpec.labels", "swarmnet.v1.AddrPool.size", "swarmnet.v1.ClusterSpec.task_history",
	}
	older := New(nil)
	older.newer = func(f protoreflect.FieldDescriptor) bool { return isNewer(f) || slices.Contains(unknown, f.FullName()) }
	for _, c := range []struct {
		client oldClient
		server *Server
	}{{newOldClient(t), New(nil)}, {newOldClient(t, unknown...), older}} {
		for _, m := range []proto.Message{&pb.ServiceSpec{}, &pb.NodeSpec{}, &pb.ClusterSpec{}} {
			populate(m.ProtoReflect())
			sent := c.client.edit(t, m, "", protoreflect.Value{})
			if next, err := c.server.merge(m, sent, nil); err != nil || !proto.Equal(next, m) {
				t.Errorf("%v\ngot  %v\nwant %v", err, next, m)
			}
		}
	}

	b := newCluster(t)
	older.b = b
	was := swarmnet.DefaultServiceSpec()
	was.Name, was.Task.Command, was.Task.User = "web", []string{"true"}, "nobody"
	v := swarmnet.Service{ID: swarmnet.ServiceID(swarmnet.DeriveID("web")), Spec: was}
	if _, err := b.Propose(t.Context(), "", state.CreateService{Service: v}); err != nil {
		t.Fatal(err)
	}
	spec := newOldClient(t, unknown...).edit(t, wire.ServiceSpecToProto(was), "replicas", protoreflect.ValueOfUint32(2)).(*pb.ServiceSpec)
	if _, err := older.UpdateService(t.Context(), &pb.UpdateServiceRequest{Ref: "web", Spec: spec}); err != nil {
		t.Fatal(err)
	}
	was.Replicas = 2
	if now, _ := b.newest.Service(v.ID); !reflect.DeepEqual(now.Spec, was) {
		t.Errorf("got  %+v\nwant %+v", now.Spec, was)
	}
}

// TestListElementsHaveAnIdentity looks for lists of messages in all specs.
func TestListElementsHaveAnIdentity(t *testing.T) {
	var walk func(m protoreflect.MessageDescriptor)
	walk = func(m protoreflect.MessageDescriptor) {
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			if f.IsMap() || f.Message() == nil {
				continue
			}
			if f.IsList() && len(identity[f.Message().FullName()]) == 0 {
				t.Errorf("%s has elements that are not in identity", f.FullName())
			}
			for _, name := range identity[f.Message().FullName()] {
				if f.Message().Fields().ByName(name) == nil {
					t.Errorf("%s has no field %s", f.Message().FullName(), name)
				}
			}
			walk(f.Message())
		}
	}
	for _, m := range []proto.Message{&pb.ServiceSpec{}, &pb.NodeSpec{}, &pb.ClusterSpec{}} {
		walk(m.ProtoReflect().Descriptor())
	}
}

func mask(paths ...string) *fieldmaskpb.FieldMask { return &fieldmaskpb.FieldMask{Paths: paths} }

func TestUpdateMask(t *testing.T) {
	b := newCluster(t)
	s := New(b)
	s.newer = func(f protoreflect.FieldDescriptor) bool { return f.Name() == "user" }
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
	want.Task.User = "nobody"
	same("a newer field", update(want, nil))
	old := proto.CloneOf(want)
	old.Task.User = ""
	same("a newer field that is not sent", update(old, nil))
	want = old
	same("the whole spec", update(old, mask("*")))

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
	if got, err := New(nil).merge(full, next, m); err != nil || !proto.Equal(got, next) {
		t.Errorf("%v\ngot  %v\nwant %v", err, got, next)
	}
}

// TestUpdateNodeKeepsRole shows that a node keeps its role if the request has none.
func TestUpdateNodeKeepsRole(t *testing.T) {
	b := newCluster(t)
	id := swarmnet.NodeID(swarmnet.DeriveID("m"))
	if _, err := b.Propose(t.Context(), "", state.CreateNode{Node: swarmnet.Node{ID: id, Spec: swarmnet.NodeSpec{Role: swarmnet.RoleManager}}}); err != nil {
		t.Fatal(err)
	}
	n, err := New(b).UpdateNode(t.Context(), &pb.UpdateNodeRequest{Ref: string(id), Spec: &pb.NodeSpec{Name: "m1"}})
	if err != nil || n.GetSpec().GetRole() != pb.Role_ROLE_MANAGER || n.GetSpec().GetName() != "m1" {
		t.Errorf("%v, %v", n.GetSpec(), err)
	}
}
