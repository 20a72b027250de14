package wire

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// highest contains the highest value of each enumeration.
var highest = map[reflect.Type]uint8{
	reflect.TypeFor[model.NodeLossAction]():   uint8(model.NodeLossFence),
	reflect.TypeFor[model.Stopping]():         uint8(model.StopsHost),
	reflect.TypeFor[model.Role]():             uint8(model.RoleManager),
	reflect.TypeFor[model.AdminRole]():        uint8(model.AdminFull),
	reflect.TypeFor[model.Availability]():     uint8(model.AvailabilityDrain),
	reflect.TypeFor[model.NodeState]():        uint8(model.NodeDown),
	reflect.TypeFor[model.ServiceMode]():      uint8(model.GlobalJob),
	reflect.TypeFor[model.SecretKind]():       uint8(model.KindLogin),
	reflect.TypeFor[model.EndpointMode]():     uint8(model.EndpointDNSRR),
	reflect.TypeFor[model.Affinity]():         uint8(model.AffinityClientIP),
	reflect.TypeFor[model.Balance]():          uint8(model.BalanceLeastConnections),
	reflect.TypeFor[model.Protocol]():         uint8(model.SCTP),
	reflect.TypeFor[model.PublishMode]():      uint8(model.PublishHost),
	reflect.TypeFor[model.UpdateOrder]():      uint8(model.StartFirst),
	reflect.TypeFor[model.FailureAction]():    uint8(model.FailureRollback),
	reflect.TypeFor[model.UpdateState]():      uint8(model.UpdateRolledBack),
	reflect.TypeFor[model.TaskState]():        uint8(model.TaskOrphaned),
	reflect.TypeFor[model.DesiredState]():     uint8(model.DesireRemove),
	reflect.TypeFor[model.RestartCondition](): uint8(model.RestartNone),
	reflect.TypeFor[model.NetworkMode]():      uint8(model.ModeShared),
	reflect.TypeFor[model.SandboxState]():     uint8(model.SandboxExited),
	reflect.TypeFor[model.MountType]():        uint8(model.MountVolume),
	reflect.TypeFor[model.PullPolicy]():       uint8(model.PullNever),
	reflect.TypeFor[model.HealthState]():      uint8(model.Unhealthy),
}

// fill sets v and everything in it to random values. So the test detects a field that a converter omits.
func fill(t *rapid.T, v reflect.Value) {
	draw := func(n uint64) uint64 { return rapid.Uint64Max(n).Draw(t, v.Type().String()) }
	switch v.Interface().(type) {
	case time.Time:
		if s := draw(1 << 32); s != 0 {
			v.Set(reflect.ValueOf(time.Unix(int64(s), int64(draw(999_999_999))).UTC()))
		}
		return
	case time.Duration:
		v.SetInt(int64(draw(1 << 62)))
		return
	case netip.Addr:
		v.Set(reflect.ValueOf(addr(t)))
		return
	case netip.AddrPort:
		v.Set(reflect.ValueOf(netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, byte(draw(255))}), uint16(draw(65535)))))
		return
	case netip.Prefix:
		if a := addr(t); a.IsValid() {
			v.Set(reflect.ValueOf(netip.PrefixFrom(a, int(draw(uint64(a.BitLen()))))))
		}
		return
	case model.VNI:
		v.SetUint(draw(uint64(model.MaxVNI)))
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fill(t, v.Field(i))
		}
	case reflect.Pointer:
		if draw(1) == 1 {
			v.Set(reflect.New(v.Type().Elem()))
			fill(t, v.Elem())
		}
	case reflect.Slice:
		if n := int(draw(2)); n > 0 {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
			for i := range n {
				fill(t, v.Index(i))
			}
		}
	case reflect.Array:
		for i := range v.Len() {
			fill(t, v.Index(i))
		}
	case reflect.Map:
		for range draw(2) {
			if v.IsNil() {
				v.Set(reflect.MakeMap(v.Type()))
			}
			k, e := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fill(t, k)
			fill(t, e)
			v.SetMapIndex(k, e)
		}
	case reflect.String:
		v.SetString(rapid.StringN(0, 4, -1).Draw(t, "string"))
	case reflect.Bool:
		v.SetBool(draw(1) == 1)
	case reflect.Uint8:
		most, ok := highest[v.Type()]
		if !ok {
			most = 255
		}
		v.SetUint(draw(uint64(most)))
	case reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(draw(1<<v.Type().Bits() - 1))
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(draw(128)))
	case reflect.Float64:
		v.SetFloat(rapid.Float64().Draw(t, "float"))
	default:
		t.Fatalf("no generator for %s", v.Type())
	}
}

func addr(t *rapid.T) netip.Addr {
	b := rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "addr")
	switch b[0] % 3 {
	case 0:
		return netip.Addr{}
	case 1:
		return netip.AddrFrom4([4]byte(b[1:5]))
	}
	return netip.AddrFrom16([16]byte(b))
}

// roundTrip checks that a value is unchanged after encoding and decoding.
func roundTrip[T any, M interface {
	proto.Message
	*P
}, P any](t *testing.T, to func(T) M, from func(M) (T, error)) {
	t.Run(reflect.TypeFor[T]().Name(), rapid.MakeCheck(func(rt *rapid.T) {
		var v T
		fill(rt, reflect.ValueOf(&v).Elem())
		if set, ok := any(&v).(*model.AssignmentSet); ok {
			identify(set)
		}
		if c, ok := any(&v).(*model.AdminCert); ok && c.Scope != nil {
			c.Role = model.AdminReadOnly
		}
		b, err := proto.Marshal(to(v))
		if err != nil {
			rt.Fatal(err)
		}
		m := M(new(P))
		if err := proto.Unmarshal(b, m); err != nil {
			rt.Fatal(err)
		}
		got, err := from(m)
		if err != nil {
			rt.Fatalf("%v\nof %+v", err, v)
		}
		if !reflect.DeepEqual(got, v) {
			rt.Fatalf("got  %+v\nwant %+v", got, v)
		}
	}))
	t.Run(reflect.TypeFor[T]().Name()+"/garbage", rapid.MakeCheck(func(rt *rapid.T) {
		m := M(new(P))
		if proto.Unmarshal(rapid.SliceOf(rapid.Byte()).Draw(rt, "bytes"), m) != nil {
			return
		}
		v, err := from(m)
		if err != nil {
			return
		}
		again, err := from(to(v))
		if err != nil || !reflect.DeepEqual(again, v) {
			rt.Fatalf("what was accepted does not survive: %v\n%+v\n%+v", err, v, again)
		}
	}))
}

// identify sets the ids of the objects in a set to their map keys.
func identify(a *model.AssignmentSet) {
	out := model.EmptyAssignmentSet()
	out.Revision, out.Cluster, out.Self = a.Revision, a.Cluster, a.Self
	for k, v := range a.Nodes {
		v.ID = "n" + k
		out.Nodes[v.ID] = v
	}
	for k, v := range a.Networks {
		v.ID = "w" + k
		out.Networks[v.ID] = v
	}
	for k, v := range a.Services {
		v.ID = "s" + k
		out.Services[v.ID] = v
	}
	for k, v := range a.Endpoints {
		v.ID = "e" + k
		out.Endpoints[v.ID] = v
	}
	for k, v := range a.Tasks {
		v.ID = "t" + k
		out.Tasks[v.ID] = v
	}
	*a = out
}

func TestRoundTrip(t *testing.T) {
	roundTrip(t, AdminCertToProto, AdminCertFromProto)
	roundTrip(t, NodeToProto, NodeFromProto)
	roundTrip(t, NodeSpecToProto, NodeSpecFromProto)
	roundTrip(t, NodeDescriptionToProto, NodeDescriptionFromProto)
	roundTrip(t, NodeStatusToProto, NodeStatusFromProto)
	roundTrip(t, NetworkToProto, NetworkFromProto)
	roundTrip(t, NetworkSpecToProto, NetworkSpecFromProto)
	roundTrip(t, EndpointToProto, EndpointFromProto)
	roundTrip(t, PeerEndpointToProto, PeerEndpointFromProto)
	roundTrip(t, ServiceToProto, ServiceFromProto)
	roundTrip(t, ServiceSpecToProto, ServiceSpecFromProto)
	roundTrip(t, TaskToProto, TaskFromProto)
	roundTrip(t, TaskSpecToProto, TaskSpecFromProto)
	roundTrip(t, TaskStatusToProto, TaskStatusFromProto)
	roundTrip(t, SandboxToProto, SandboxFromProto)
	roundTrip(t, SandboxSpecToProto, SandboxSpecFromProto)
	roundTrip(t, NetworkAttachmentToProto, NetworkAttachmentFromProto)
	roundTrip(t, ClusterToProto, ClusterFromProto)
	roundTrip(t, ClusterSpecToProto, ClusterSpecFromProto)
	roundTrip(t, ClusterViewToProto, ClusterViewFromProto)
	roundTrip(t, AssignmentSetToProto, AssignmentSetFromProto)
}

func TestRefused(t *testing.T) {
	fail := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error that says %q", err, want)
		}
	}
	_, err := NodeFromProto(&pb.Node{Role: 7})
	fail(err, "role has the unknown value 7")
	_, err = NodeFromProto(&pb.Node{Role: -1})
	fail(err, "role has the unknown value -1")
	_, err = NodeFromProto(&pb.Node{Index: 1 << 16})
	fail(err, "node.index is 65536")
	_, err = NodeDescriptionFromProto(&pb.NodeDescription{Vtep: []byte{1, 2, 3}})
	fail(err, "description.vtep is an address of 3 bytes")
	_, err = NodeDescriptionFromProto(&pb.NodeDescription{GossipAddr: "here"})
	fail(err, `"here" is not ADDRESS:PORT`)
	_, err = NetworkFromProto(&pb.Network{Vni: 1 << 24})
	fail(err, "network.vni")
	_, err = EndpointFromProto(&pb.Endpoint{Mac: []byte{1}})
	fail(err, "endpoint.mac has 1 bytes")
	_, err = EndpointFromProto(&pb.Endpoint{Addrs: []*pb.Prefix{{Addr: []byte{10, 0, 0, 1}, Bits: 33}}})
	fail(err, "endpoint.addrs is not a prefix")
	_, err = TaskFromProto(&pb.Task{Spec: &pb.TaskSpec{StopGracePeriod: &durationpb.Duration{Seconds: 300_000_000_000}}})
	fail(err, "stop_grace_period is too long a duration")
	_, err = AssignmentSetFromProto(&pb.Assignments{Tasks: []*pb.Task{{}}})
	fail(err, "a task has no id")
	_, err = AssignmentSetFromProto(&pb.Assignments{Tasks: []*pb.Task{{Id: "a"}, {Id: "a"}}})
	fail(err, "task a is there twice")
}

func TestWorkloadTextIsMadeValid(t *testing.T) {
	m := TaskStatusToProto(model.TaskStatus{Err: "bad \xff octet"})
	if _, err := proto.Marshal(m); err != nil {
		t.Fatal(err)
	}
}

func TestRedacted(t *testing.T) {
	m := RedactedClusterToProto(model.Cluster{
		Tokens:     []model.JoinToken{{Secret: "hidden"}},
		GossipKeys: []model.GossipKey{{Key: []byte("hidden")}},
		CA:         model.CA{RootCert: []byte("public"), RootKey: []byte("hidden")},
	})
	if b, _ := proto.Marshal(m); strings.Contains(string(b), "hidden") || !strings.Contains(string(b), "public") {
		t.Fatalf("a secret is left, or the certificate is gone: %s", b)
	}
}
