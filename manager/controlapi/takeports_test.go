package controlapi_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// portsCluster has nodes of this version, the network app, and six, which has IPv6 like the ingress network.
type portsCluster struct{ floatingCluster }

func newPortsCluster(t *testing.T) portsCluster {
	c := portsCluster{floatingCluster{newSecretCluster(t)}}
	for i, name := range []string{"new", "idle", "third"} {
		c.apply(state.OpenSession{Node: nodeID(name), Manager: nodeID("new"), NewEpoch: true, Description: model.NodeDescription{
			Hostname: name, FeatureLevel: version.FeatureLevel, VTEP: netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)}),
		}})
	}
	for _, n := range []*pb.NetworkSpec{{Name: "ingress", Ingress: true, Ipv6: true}, {Name: "app"}, {Name: "six", Ipv6: true}} {
		c.wants("")(c.api.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: n}))
	}
	return c
}

func (c portsCluster) spec(name, network string, ports ...string) *pb.ServiceSpec {
	spec := c.specWithPorts(name, "v1")
	spec.Replicas = 1
	spec.Networks, spec.Ports = []*pb.NetworkAttachment{{Network: network}}, c.ports(ports...)
	return spec
}

func (c portsCluster) ports(values ...string) []*pb.PortSpec {
	ports, err := parse.AllPublish(values)
	c.wants("")(nil, err)
	return wire.PortSpecsToProto(ports)
}

func (c portsCluster) create(specs ...*pb.ServiceSpec) {
	for _, spec := range specs {
		c.wants("")(c.api.CreateService(c.t.Context(), &pb.CreateServiceRequest{Spec: spec}))
	}
}

func (c portsCluster) take(service string, ports ...string) (*pb.Service, error) {
	return c.api.TakePorts(c.t.Context(), &pb.TakePortsRequest{Ref: service, Ports: c.ports(ports...)})
}

func TestHandoversThatWouldHarmClientsAreRefused(t *testing.T) {
	c := newPortsCluster(t)
	guarded := c.spec("guarded", "app", "84:80")
	guarded.AllowFrom = []string{"192.0.2.0/24"}
	c.create(guarded, c.spec("green", "app"), c.spec("dual", "six", "85:80"), c.spec("blue", "app",
		"80:80", "published=81,target=80,ip=10.0.0.0/8", "published=82,target=80,mode=host", "80"))
	c.wants("green has no running task")(c.take("green", "80:80"))
	c.settle()
	before := c.s
	for port, why := range map[string]string{
		"80":                                   "expected PUBLISHED:TARGET",
		"published=80,target=80,mode=host":     "expected PUBLISHED:TARGET",
		"published=80,target=80,ip=10.0.0.0/8": "on all addresses, and a handover must keep that",
		"81:80":                                "on ip=10.0.0.0/8, and a handover must keep that",
		"82:80":                                "in host mode",
		"30000:80":                             "was chosen for service blue",
		"84:80":                                "guarded has a network policy",
		"85:80":                                "dual answers IPv6 clients",
	} {
		c.wants(why)(c.take("green", "86:80", port))
	}
	outdated := &pb.TakePortsRequest{Ref: "green", Ports: c.ports("80:80"), Version: 1}
	c.wants("was changed meanwhile")(c.api.TakePorts(t.Context(), outdated))
	if c.s != before {
		t.Error("a refused handover has changed the state")
	}
	c.wants("")(c.take("green", "published=81,target=81,ip=10.0.0.0/8"))
	c.hasPorts("green", "[81:81/tcp on 10.0.0.0/8]")
}

func TestNoRollbackUndoesAHandover(t *testing.T) {
	c := newPortsCluster(t)
	specs := []*pb.ServiceSpec{c.spec("blue", "app", "80:80"), c.spec("green", "app")}
	c.create(specs...)
	for _, spec := range specs {
		spec.Task.Command = []string{"v2"}
		c.wants("")(c.updateTo(spec))
	}
	c.settle()
	tasks := c.s.TaskCount()
	for range 2 { // a repeated command succeeds
		c.wants("")(c.take("green", "80:81"))
	}
	c.settle()
	if blue, _ := c.s.ServiceByName("blue"); fmt.Sprint(blue.Retired) != "[80:80/tcp]" || c.s.TaskCount() != tasks {
		t.Errorf("blue has retired %v, and there are %d tasks instead of %d", blue.Retired, c.s.TaskCount(), tasks)
	}
	for _, spec := range specs {
		c.wants("")(c.api.RollbackService(t.Context(), &pb.ObjectRef{Ref: spec.GetName()}))
	}
	c.settle()
	c.hasPorts("blue", "[]")
	c.hasPorts("green", "[80:81/tcp]")
	if blue, _ := c.s.ServiceByName("blue"); blue.OnMesh() {
		t.Errorf("the new tasks of blue keep %v", blue.Retired)
	}
}

func TestRetiredPortsAreBounded(t *testing.T) {
	c := newPortsCluster(t)
	c.create(c.spec("web", "app", "1000-1599:1000-1599"))
	c.settle()
	for _, ports := range []string{"2000-2599:1000-1599", "3000-3599:1000-1599", "2000:1000"} {
		c.wants("")(c.updateTo(c.spec("web", "app", ports)))
	}
	web, _ := c.s.ServiceByName("web")
	if got := web.Retired; len(got) != 1024 || got[1023].Published != 3599 {
		t.Errorf("%d ports are retired", len(got))
	}
}
