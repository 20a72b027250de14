package speclevel

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// eachField sets each field in v alone, and calls visit with its path.
func eachField(t *testing.T, path string, v reflect.Value, visit func(path string)) {
	defer v.SetZero()
	switch {
	case v.Type() == reflect.TypeFor[netip.Addr]():
		v.Set(reflect.ValueOf(netip.MustParseAddr("192.0.2.1")))
	case v.Kind() == reflect.Struct:
		for f, e := range v.Fields() {
			eachField(t, strings.TrimPrefix(path+"."+f.Name, "."), e, visit)
		}
		return
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachField(t, path, v.Elem(), visit)
		return
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fallthrough
	case v.Kind() == reflect.Array:
		eachField(t, path, v.Index(0), visit)
		return
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		e := reflect.New(v.Type().Elem()).Elem()
		eachField(t, path, e, func(path string) {
			v.SetMapIndex(reflect.ValueOf("k").Convert(v.Type().Key()), e)
			visit(path)
		})
		return
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	default:
		t.Fatalf("%s: this test cannot set a %s", path, v.Type())
	}
	visit(path)
}

// protoLevels returns the highest level of the fields that are set in a message, and of those that concern agents.
func protoLevels(m proto.Message) (server, agent uint32) {
	protorange.Range(m.ProtoReflect(), func(p protopath.Values) error {
		step := p.Index(-1)
		f := step.Step.FieldDescriptor()
		if f == nil || proto.GetExtension(f.Options(), pb.E_LeftOut).(bool) {
			return nil
		}
		level := proto.GetExtension(f.Options(), pb.E_Level).(uint32)
		if f.Enum() != nil && !f.IsList() {
			value := f.Enum().Values().ByNumber(step.Value.Enum())
			level = max(level, proto.GetExtension(value.Options(), pb.E_ValueLevel).(uint32))
		}
		server = max(server, level)
		if !proto.GetExtension(f.Options(), pb.E_AnyAgent).(bool) {
			agent = max(agent, level)
		}
		return nil
	})
	return server, agent
}

func TestEveryFieldOfASpecIsStoredAndHasItsLevel(t *testing.T) {
	var s model.ServiceSpec
	eachField(t, "", reflect.ValueOf(&s).Elem(), func(path string) {
		m := wire.ServiceSpecToProto(s)
		if back, err := wire.ServiceSpecFromProto(m); err != nil || !reflect.DeepEqual(back, s) {
			t.Errorf("%s is lost (%v): convert it in both directions in proto/wire", path, err)
		}
		if want, _ := protoLevels(m); Of(m) != want {
			t.Errorf("%s needs a server of level %d, and Of returns %d", path, want, Of(m))
		}
		_, want := protoLevels(&pb.Task{Spec: m.GetTask(), Networks: m.GetNetworks(), Ports: m.GetPorts()})
		if got := (model.Task{Spec: s.Task, Networks: s.Networks, Ports: s.Ports}).AgentLevel(); got != want {
			t.Errorf("%s needs an agent of level %d, and AgentLevel returns %d: run make proto", path, want, got)
		}
	})
}

// TestReleasedFieldsKeepTheirLevels has the results of the release of level 3. Managers of both versions apply the same
// log, so they must agree on the nodes that a task fits.
func TestReleasedFieldsKeepTheirLevels(t *testing.T) {
	agents := strings.Fields(`Task.Resources Task.Privileges Task.OOMScoreAdj Task.Ulimits Task.Sysctls Task.Mounts
		Task.Container Task.Health.HTTPPath`)
	servers := append(strings.Fields("Task.Placement.Spread Task.Health.ReportOnly AllowFrom"), agents...)
	var s model.ServiceSpec
	eachField(t, "", reflect.ValueOf(&s).Elem(), func(path string) {
		want := func(fields []string) uint32 {
			if slices.ContainsFunc(fields, func(f string) bool { return strings.HasPrefix(path+".", f+".") }) {
				return 3
			}
			return 0
		}
		server, agent := Of(wire.ServiceSpecToProto(s)), model.Task{Spec: s.Task}.AgentLevel()
		if server <= 3 && (server != want(servers) || agent != want(agents)) {
			t.Errorf("%s has the levels %d and %d, not those of the release", path, server, agent)
		}
	})
}
